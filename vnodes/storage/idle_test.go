package storage

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

func TestLightLoadIsFlushedSeldom(t *testing.T) {
	testenv.Long(t)
	const hour = 360 // writes
	for name, x := range map[string]struct {
		opts        Options
		least, most int64
	}{
		"light":           {Options{}, 2, 6},
		"large memtables": {Options{MemtableBytes: 200 << 10}, 50, 120},
		"a long log":      {Options{LogBytes: 2 << 20}, 50, 120},
	} {
		bubble.Run(t, func(t *testing.T) {
			bubble.SetLimit(t, 2*time.Hour)
			x.opts.Low, x.opts.Critical = Mark{Bytes: 1}, Mark{Bytes: 1}
			d := startDisk(t, testenv.TempDir(t), x.opts)
			st := createStore(t, d)
			for i := range hour {
				put(t, st, fmt.Sprint(i), "v", 1)
				time.Sleep(time.Hour / hour)
			}
			if n := d.Stats().Checkpoints; n < x.least || n > x.most {
				t.Errorf("%s: %d flushes in an hour, want %d to %d", name, n, x.least, x.most)
			}
			time.Sleep(time.Minute)
			d.mu.Lock()
			defer d.mu.Unlock()
			if left, watched := d.memtableBytes.Load(), len(d.watched.current()); left != 0 || watched != 0 {
				t.Errorf("%s: at rest %d bytes are not flushed, and %d stores are watched", name, left, watched)
			}
		})
	}
}

func TestFileThatKeepsBeingWrittenIsSweptSeldom(t *testing.T) {
	testenv.Long(t)
	bubble.Run(t, func(t *testing.T) {
		bubble.SetLimit(t, 3*time.Hour)
		d, st := storeWithFewTombstones(t)
		for _, want := range []int64{200, 0} {
			time.Sleep(time.Hour)
			put(t, st, "key3000", "v", 3)
			wantTombstonesAfterFlush(t, d, st, want)
			wantTombstonesAfterFlush(t, d, st, want) // with an empty memtable
		}
	})
}

func TestReserveFollowsTheLargestFile(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		d := startDisk(t, testenv.TempDir(t), Options{})
		reserve := func() int64 {
			time.Sleep(2 * listEvery)
			return d.Space().Reserve
		}
		st := createStore(t, d)
		createNamed(t, d, "kv/p0009.bolt")
		before := reserve()
		put(t, st, "a", strings.Repeat("v", 200<<10), 1)
		if err := d.Flush(); err != nil {
			t.Fatal(err)
		}
		if got := reserve(); got <= before {
			t.Errorf("after a file has grown the reserve is %d, and was %d", got, before)
		}
		if err := st.Drop(); err != nil {
			t.Fatal(err)
		}
		if got := reserve(); got != before {
			t.Errorf("without that file the reserve is %d, and was %d", got, before)
		}
	})
}

func TestSmallUnchangedFilesRotateInTheScrub(t *testing.T) {
	testenv.Long(t)
	d := &Disk{dir: testenv.TempDir(t)}
	resize := func(name string, size int) {
		if err := os.WriteFile(d.path(name), make([]byte, size), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	always := []string{"large", "changed", "damaged"}
	names := slices.Clone(always)
	for i := range 2 * smallFilesPerPass {
		names = append(names, fmt.Sprint(i))
	}
	for _, name := range names {
		resize(name, 0)
	}
	resize("large", smallFile+1)
	var rotation scrubRotation
	if due := rotation.pick(d, names); !slices.Equal(due, names) {
		t.Fatalf("the first pass has %d of %d files", len(due), len(names))
	}
	seen := map[string]bool{}
	for pass := range 3 {
		resize("changed", 1+pass)
		rotation.retry("damaged")
		due := rotation.pick(d, names)
		if len(due) > smallFilesPerPass || !slices.Equal(due[:len(always)], always) {
			t.Errorf("pass %d has %d files, and begins with %v", pass, len(due), due[:len(always)])
		}
		for _, name := range due {
			seen[name] = true
		}
	}
	if len(seen) != len(names) {
		t.Errorf("three passes have %d of %d files", len(seen), len(names))
	}
}

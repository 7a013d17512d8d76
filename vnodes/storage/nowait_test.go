package storage

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// slowCreateFS takes a second to fill a new file with zeros.
type slowCreateFS struct{ noSyncFS }

func (f slowCreateFS) Create(path string, size int64) (vfs.File, error) {
	if size > 0 {
		time.Sleep(time.Second)
	}
	return f.noSyncFS.Create(path, size)
}

// A connection's goroutine appends only while there is headroom. It would answer no ping while it waited for a segment.
func TestNoHeadroomWhileTheLogRunsOutOfSegments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openDisk(t, testenv.TempDir(t), Options{FS: slowCreateFS{}})
		st, waits := createStore(t, d), 0
		for i := range 50 {
			promised, began := d.HasHeadroom(), time.Now()
			if err := appendSync(st, write(numberedKey(i), strings.Repeat("v", 4000), 1)); err != nil {
				t.Fatal(err)
			}
			if time.Since(began) < time.Second/2 {
				continue
			}
			waits++
			if after := d.HasHeadroom(); promised || !after {
				t.Errorf("append %d has waited; headroom before: %v, after: %v", i, promised, after)
			}
		}
		if waits == 0 {
			t.Error("no append has waited")
		}
	})
}

func TestTryGetOpensNoFile(t *testing.T) {
	st := createStore(t, openDisk(t, testenv.TempDir(t), Options{})).(*diskStore)
	if err := errors.Join(appendSync(st, write("k", "v", 1)), st.flush()); err != nil {
		t.Fatal(err)
	}
	if evicted, err := st.file.evict(st); !evicted || err != nil {
		t.Fatal(evicted, err)
	}
	if _, _, err := TryGet(st, []byte("k")); !errors.Is(err, ErrWouldBlock) {
		t.Errorf("in a closed file: %v", err)
	}
	_, _, opened := st.Get([]byte("k"))
	if _, ok, err := TryGet(st, []byte("k")); !ok {
		t.Errorf("in an open file: %v", errors.Join(opened, err))
	}
}

// On a busy disk the flush's writes would keep the segment from being ready before the log needs it.
func TestAFlushYieldsToALateSegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const segment = 1 << 20
		d := openDisk(t, testenv.TempDir(t), Options{FS: slowCreateFS{}, SegmentBytes: segment})
		st := createStore(t, d).(*diskStore)
		began := time.Now()
		if err := errors.Join(appendSync(st, write("k", strings.Repeat("v", segment*2/3), 1)), st.flush()); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took < time.Second || took > 2*time.Second {
			t.Errorf("the flush has ended after %v, and the segment takes a second", took)
		}
	})
}

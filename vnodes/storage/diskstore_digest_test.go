package storage

import (
	"fmt"
	"math"
	"strings"
	"sync"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
)

// What a digest has to count can be counted ahead of it, a part at a time, also while more
// comes: of a store's file and memtables, and of one that was being filled.
func TestDigestIsCountedAhead(t *testing.T) {
	testenv.Long(t)
	d := openDisk(t, testenv.TempDir(t), Options{})
	filled, err := d.Fill(testID, filledName)
	if err != nil {
		t.Fatal(err)
	}
	for name, st := range map[string]Store{"store": createStore(t, d), "filled": filled} {
		fillWith(t, st, 0, 3*countStep)
		if name == "store" {
			if err := d.Flush(); err != nil {
				t.Fatal(err)
			}
		}
		if err := appendSync(st); err != nil { // makes a store of what is filled
			t.Fatal(err)
		}
		fillWith(t, st, 0, 3*countStep) // all anew: each replaces one in the file
		parts := 1
		for ; st.(Counter).CountSome(); parts++ {
			fillWith(t, st, 0, 10)
		}
		if parts < 3 {
			t.Errorf("%s: counted in %d parts", name, parts)
		}
		inner, ok := st.(*diskStore)
		if !ok {
			inner = filled.(*filler).finished.(*diskStore)
		}
		inner.mu.RLock()
		left := inner.active.uncounted()
		inner.mu.RUnlock()
		if left > 0 {
			t.Errorf("%s: %d keys are left to count", name, left)
		}
		if got := st.Digest().Records; got != 3*countStep {
			t.Errorf("%s: %d records", name, got)
		}
	}
}

// Who counts the records of a store, and comes back when that is being dropped, finds
// the memtables gone, and does not look into them.
func TestDropWhileCounted(t *testing.T) {
	st, _ := createDiskStore(t)
	put(t, st, "a", "v", 1)
	generation := st.generation
	if batch, _, _ := st.uncounted(false, generation, 0); len(batch) != 1 {
		t.Fatalf("%d keys to count", len(batch))
	}
	if err := st.Drop(); err != nil {
		t.Fatal(err)
	}
	if st.generation == generation {
		t.Error("the tables have gone without a word")
	}
}

// copyStalled has a store with nothing but a tombstone under key copied, without it, and
// calls then while the new file is being made.
func copyStalled(t *testing.T, key string, then func(st *diskStore, release func())) {
	t.Helper()
	files := storagetest.NewFaultFS()
	st := createStore(t, openDisk(t, testenv.TempDir(t), Options{FS: files})).(*diskStore)
	if err := appendSync(st, Write{Key: []byte(key), Record: vnodes.Record{Flags: vnodes.FlagTombstone, Stamp: vnodes.Stamp{Time: 1}}}); err != nil {
		t.Fatal(err)
	}
	if err := rewriteNow(st, 0); err != nil {
		t.Fatal(err)
	}
	stalled, end := make(chan struct{}), make(chan struct{})
	var once sync.Once
	files.Set(func(op, path string) error {
		if op == "create" && strings.Contains(path, testName) {
			once.Do(func() { close(stalled) })
			<-end
		}
		return nil
	})
	var copied sync.WaitGroup
	copied.Go(func() {
		if err := rewriteNow(st, math.MaxUint64); err != nil {
			t.Error(err)
		}
	})
	release := sync.OnceFunc(func() { close(end) })
	defer copied.Wait()
	defer release()
	<-stalled
	then(st, release)
}

// A key that was deleted is written again, and counted, while the file is copied without
// its tombstone: it replaces nothing then.
func TestDigestAfterTombstoneGC(t *testing.T) {
	copyStalled(t, "a", func(st *diskStore, release func()) {
		put(t, st, "a", "again", 2)
		if n := st.Digest().Records; n != 1 {
			t.Errorf("%d records before", n)
		}
		release()
		AwaitFlush(st)
		model := modelStore{"a": write("a", "again", 2).Record}
		if err := model.miscounts(st); err != nil {
			t.Error(err)
		}
	})
}

// Who is about to send the records of a store waits for a copy that leaves some out.
func TestAwaitCopy(t *testing.T) {
	copyStalled(t, "a", func(st *diskStore, release func()) {
		left := make(chan int, 1)
		go func() {
			AwaitFlush(st)
			left <- len(collect(t, st, nil))
		}()
		storagetest.Until(t, "it waits", func() bool { return st.flushWaiters.Load() > 0 })
		release()
		if n := <-left; n != 0 {
			t.Errorf("%d records are to be sent, which are gone then", n)
		}
	})
}

// In a large file, Estimate looks up only a sample of the unflushed records.
func TestEstimate(t *testing.T) {
	testenv.Long(t)
	testenv.SlowUnderRace(t)
	st, _ := createDiskStore(t)
	put := func(from, to, step int) {
		t.Helper()
		var writes []Write
		for i := from; i < to; i += step {
			writes = append(writes, write(fmt.Sprint(i*7919%20000), strings.Repeat("v", 2000), 1))
		}
		if err := appendSync(st, writes...); err != nil {
			t.Fatal(err)
		}
	}
	put(0, 10000, 2)
	if got, want := Estimate(st), st.Digest(); got.Records != want.Records || got.Bytes != want.Bytes {
		t.Errorf("with a small file: %+v, want %+v", got, want)
	}
	if err := st.flush(); err != nil {
		t.Fatal(err)
	}
	put(0, 4000, 1) // half of them are new
	got := Estimate(st)
	if counted := 4000 - st.active.uncounted(); counted > countBatch {
		t.Errorf("%d records were looked up", counted)
	}
	if want := st.Digest(); want.Records != 7000 || got.Records != want.Records || max(got.Bytes-want.Bytes, want.Bytes-got.Bytes) > want.Bytes/100 {
		t.Errorf("%+v, want about %+v", got, want)
	}
}

// Many short values follow a few long ones, or their deletion.
func TestEstimatesSurviveAChangeOfValueSizes(t *testing.T) {
	testenv.Long(t)
	testenv.SlowUnderRace(t)
	st, _ := createDiskStore(t)
	put := func(prefix string, keys, length int) {
		t.Helper()
		var writes []Write
		for i := range keys {
			writes = append(writes, write(fmt.Sprint(prefix, i), strings.Repeat("v", length), st.MaxTime()+1))
		}
		if err := appendSync(st, writes...); err != nil {
			t.Fatal(err)
		}
	}
	flush := func() {
		t.Helper()
		if err := st.disk.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	wantAbout := func(when string, got Digest) {
		t.Helper()
		if want := st.Digest().Bytes; got.Bytes < want*3/4 || got.Bytes > want*5/4 {
			t.Errorf("%s: %d bytes are estimated as %d", when, want, got.Bytes)
		}
		flush()
	}
	put("long", 24, 500_000)
	flush()
	put("a", 10_000, 10)
	wantAbout("after a flush that added much", st.Glance())
	put("long", 2, 1)
	flush()
	put("b", 10_000, 10)
	wantAbout("after a flush that removed much", st.Glance())
	put("long", 4, 1)
	put("c", 10_000, 10)
	wantAbout("from a sample that removes much", Estimate(st))
}

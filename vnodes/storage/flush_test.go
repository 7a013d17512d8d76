package storage

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// A flush that brings half of a file's long records copies it: an update in place would
// leave the pages of the old ones.
func TestLongRecordsAreCopied(t *testing.T) {
	d := openDisk(t, testenv.TempDir(t), Options{FS: noSyncFS{}})
	st := createNamed(t, d, testName)
	const n, size = 20, 100_000
	for round := range 2 {
		var writes []Write
		for i := 0; i < n; i += 1 + round {
			writes = append(writes, write(fmt.Sprintf("key-%02d", i), strings.Repeat("v", size), uint64(round+1)))
		}
		if err := appendSync(st, writes...); err != nil {
			t.Fatal(err)
		}
		if err := d.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	if got := fileSize(d.path(testName)); got > n*size*11/10 {
		t.Errorf("the file has %d bytes for %d", got, n*size)
	}
}

// Two records that are written again and again are not a good part of a file.
func TestHotKeysCopyNoFile(t *testing.T) {
	d := openDisk(t, testenv.TempDir(t), Options{FS: noSyncFS{}})
	st := createNamed(t, d, testName)
	var writes []Write
	for i := range 500 {
		writes = append(writes, write(fmt.Sprintf("key-%03d", i), strings.Repeat("v", 4000), 1))
	}
	for round := range 400 {
		if err := appendSync(st, writes...); err != nil {
			t.Fatal(err)
		}
		if round == 0 {
			if err := d.Flush(); err != nil {
				t.Fatal(err)
			}
		}
		writes = []Write{write("key-010", strings.Repeat("w", 4000), uint64(2+round)), write("key-011", strings.Repeat("w", 4000), uint64(2+round))}
	}
	before, err := os.Stat(d.path(testName))
	if err != nil {
		t.Fatal(err)
	}
	if err := d.Flush(); err != nil {
		t.Fatal(err)
	}
	if after, err := os.Stat(d.path(testName)); err != nil || !os.SameFile(before, after) {
		t.Errorf("two keys have changed, and the file was copied (%v)", err)
	}
}

// What a flush writes anew is the same however it is looked at.
func TestRewriteLikeModel(t *testing.T) {
	testenv.Long(t)
	testenv.SlowUnderRace(t)
	fewChecks(t)
	d := openDisk(t, testenv.TempDir(t), Options{FS: noSyncFS{}})
	run := 0
	rapid.Check(t, func(rt *rapid.T) {
		run++
		st, err := d.Create(testID, fmt.Sprintf("kv/p%d.bolt", run))
		if err != nil {
			rt.Fatal(err)
		}
		s, model := st.(*diskStore), modelStore{}
		defer func() { _ = st.Drop() }()
		rt.Repeat(map[string]func(*rapid.T){
			"append": func(rt *rapid.T) {
				writes := make([]Write, rapid.IntRange(1, 40).Draw(rt, "count"))
				for i := range writes {
					writes[i] = Write{Key: storagetest.DrawKey(rt), Record: storagetest.DrawRecord(rt)}
					model[string(writes[i].Key)] = writes[i].Record
				}
				if err := appendSync(st, writes...); err != nil {
					rt.Fatal(err)
				}
			},
			"rewrite": func(rt *rapid.T) {
				if err := rewriteNow(s, 0); err != nil {
					rt.Fatal(err)
				}
			},
			"update": func(rt *rapid.T) {
				if err := updateNow(s); err != nil {
					rt.Fatal(err)
				}
			},
			"rest": func(rt *rapid.T) {
				if _, err := s.file.evict(s); err != nil {
					rt.Fatal(err)
				}
			},
			"compare": func(rt *rapid.T) {
				if err := model.miscounts(st); err != nil {
					rt.Fatal(err)
				}
				if want, got := model.from(nil), collect(t, st, nil); !slices.EqualFunc(want, got, equalWrites) {
					rt.Fatalf("a fold shows %d records, not %d, or others", len(got), len(want))
				}
				key := storagetest.DrawKey(rt)
				got, ok, err := st.Get(key)
				if want, has := model[string(key)]; ok != has || err != nil || !storagetest.EqualRecords(want, got) {
					rt.Fatalf("%s: %+v, %v, %v, not %+v", record.ShortKey(key), got, ok, err, want)
				}
			},
		})
	})
}

// updateNow is a flush that updates the file in place.
func updateNow(s *diskStore) error {
	s.flushMu.Lock()
	defer s.flushMu.Unlock()
	w, err := s.rotate()
	if err != nil || w == nil || w.t == nil {
		return err
	}
	w.order = w.t.Sorted()
	return s.update(w)
}

// rewriteNow is a flush that copies the file, whatever it would cost.
func rewriteNow(s *diskStore, watermark uint64) error {
	s.flushMu.Lock()
	defer s.flushMu.Unlock()
	if err := s.load(); err != nil {
		return err
	}
	w, err := s.rotate()
	if err != nil {
		return err
	}
	if w == nil {
		w = &flushJob{state: s.state}
	}
	if err := s.disk.log.Sync(); err != nil {
		return err
	}
	w.compact, w.watermark = true, watermark
	return s.runFlush(w)
}

// beginFlush returns the sorted job of the active memtable. The caller holds flushMu.
func beginFlush(t *testing.T, st *diskStore) *flushJob {
	t.Helper()
	w, err := st.rotate()
	if err != nil {
		t.Fatal(err)
	}
	w.order = w.t.Sorted()
	return w
}

// A flush of a few keys decides on an update without sampling the file.
func TestFewKeysNeedNoSample(t *testing.T) {
	testenv.Long(t)
	d := openDisk(t, testenv.TempDir(t), Options{})
	largeStore(t, d)
	st := openStore(t, d).(*diskStore)
	if err := rewriteNow(st, 0); err != nil { // else a compaction is due
		t.Fatal(err)
	}
	put(t, st, numberedKey(1), "new", 3)
	put(t, st, numberedKey(1000), "new", 3)
	st.flushMu.Lock()
	defer st.flushMu.Unlock()
	w := beginFlush(t, st)
	if closed, err := st.file.evict(st); !closed || err != nil {
		t.Fatalf("the file was not closed: %v", err)
	}
	if rewrite, err := st.worthRewriting(w); rewrite || err != nil || st.file.bolt != nil {
		t.Errorf("rewrite %v, file opened %v; %v", rewrite, st.file.bolt != nil, err)
	}
}

// commitOf counts the transactions of the file at path.
func commitOf(t *testing.T, path string) int64 {
	t.Helper()
	return int64(bolt.Commit(bytes.NewReader(storagetest.ReadFile(t, path))))
}

// An update makes short transactions, unless somebody waits for it.
func TestUpdateIsGentle(t *testing.T) {
	testenv.Long(t)
	const records = 1000
	st, _ := createDiskStore(t)
	commits := func(value string) int64 {
		t.Helper()
		var writes []Write
		for i := range records {
			writes = append(writes, write(fmt.Sprint(i), value, 1))
		}
		before := commitOf(t, st.path())
		if err := errors.Join(appendSync(st, writes...), updateNow(st)); err != nil {
			t.Fatal(err)
		}
		holds(t, st, fmt.Sprint(records-1), value)
		return commitOf(t, st.path()) - before
	}
	if n := commits("short"); n != records/(updateRecords/gentleShare)+1 {
		t.Errorf("%d transactions for short values", n)
	}
	if n := commits(strings.Repeat("long", 2500)); n < records*10_000/(updateBytes/gentleShare)*9/10 {
		t.Errorf("%d transactions for long values", n)
	}
	st.flushWaiters.Add(1)
	if n := commits("awaited"); n != 1 {
		t.Errorf("%d transactions in a hurry", n)
	}
}

// An update of several transactions that stops half way leaves a store that counts
// right, and can be tried again; so does a crash there.
func TestUpdateHalfDone(t *testing.T) {
	st, _ := createDiskStore(t)
	model := modelStore{}
	for round := range 3 {
		var writes []Write
		for i := range 300 {
			w := write(fmt.Sprintf("k%04d", i*(round+1)), fmt.Sprint("v", round), uint64(round))
			writes, model[string(w.Key)] = append(writes, w), w.Record
		}
		if err := appendSync(st, writes...); err != nil {
			t.Fatal(err)
		}
		if round == 1 {
			_ = st.Digest() // some are counted, relative to the file as it was
		}
		want, _ := model.digest()
		halfUpdate(t, st, want)
		if err := st.flush(); err != nil {
			t.Fatal(err)
		}
		st.mu.RLock()
		inFile := st.state.digest
		st.mu.RUnlock()
		if got := st.Digest(); got != want || inFile != want {
			t.Fatalf("done: digest %+v, in the file %+v, not %+v", got, inFile, want)
		}
	}
}

// halfUpdate begins a flush, writes some of its records, and stops. No other
// one runs meanwhile.
func halfUpdate(t *testing.T, st *diskStore, want Digest) {
	t.Helper()
	st.flushMu.Lock()
	defer st.flushMu.Unlock()
	w := beginFlush(t, st)
	state := st.state
	err := st.file.use(st, func(f *bolt.File) error {
		return w.commit(f, w.order[:100], false, &state)
	})
	if err != nil {
		t.Fatal(err)
	}
	st.installPartial(w, &state)
	if got := st.Digest(); got != want {
		t.Fatalf("half done: digest %+v, not %+v", got, want)
	}
	again := openStore(t, openDisk(t, killedCopy(t, st.disk.dir), Options{}))
	if got := again.Digest(); got != want {
		t.Fatalf("after a crash: digest %+v, not %+v", got, want)
	}
}

// A file that is idle, and closed, while a new one takes its place, is not opened by
// its name then: a reader would meet the new one, which is locked.
func TestIdleWhileCopied(t *testing.T) {
	files := storagetest.NewFaultFS()
	d := openDisk(t, testenv.TempDir(t), Options{FS: files})
	st := createStore(t, d).(*diskStore)
	put(t, st, "a", "1", 1)
	if err := rewriteNow(st, 0); err != nil {
		t.Fatal(err)
	}
	put(t, st, "b", "1", 1)
	var read sync.WaitGroup
	var renamed atomic.Bool // others sync folders too
	files.Set(func(op, path string) error {
		if op == "sync of folder" && filepath.Base(path) == "kv" && !renamed.Swap(true) { // the new file has the name
			if _, err := st.file.evict(st); err != nil {
				t.Error(err)
			}
			read.Go(func() {
				if r, ok, err := st.Get([]byte("a")); !ok || err != nil || string(r.Value) != "1" {
					t.Errorf("%q, %v, %v", r.Value, ok, err)
				}
			})
			read.Wait()
		}
		return nil
	})
	if err := rewriteNow(st, 0); err != nil {
		t.Error(err)
	}
	if !renamed.Load() {
		t.Error("no folder was synced")
	}
}

// A file that lost most of its records becomes small by itself, when nobody needs
// their tombstones any more.
func TestFilesShrink(t *testing.T) {
	testenv.Long(t)
	var watermark atomic.Uint64
	d := openDisk(t, testenv.TempDir(t), Options{GCWatermark: func(Identity) uint64 { return watermark.Load() }})
	st := createNamed(t, d, testName)
	const n = 20_000
	for _, deleted := range []bool{false, true} {
		var writes []Write
		for i := range n {
			if deleted && i%10 == 0 {
				continue
			}
			w := write(fmt.Sprintf("key-%06d", i), strings.Repeat("v", 100), 1)
			if deleted {
				w.Record = vnodes.Record{Flags: vnodes.FlagTombstone, Stamp: vnodes.Stamp{Time: 2}}
			}
			writes = append(writes, w)
		}
		if err := appendSync(st, writes...); err != nil {
			t.Fatal(err)
		}
		if err := d.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	if got := st.Digest(); got.Records != n || got.Live != n/10 {
		t.Fatalf("%+v: tombstones go only below the watermark", got)
	}
	watermark.Store(2) // not above the tombstones
	if err := d.Flush(); err != nil {
		t.Fatal(err)
	}
	if got := st.Digest(); got.Records != n {
		t.Errorf("%+v: tombstones went that lie on the watermark", got)
	}
	watermark.Store(3)
	if err := d.Flush(); err != nil {
		t.Fatal(err)
	}
	want := modelStore{}
	for i := 0; i < n; i += 10 {
		w := write(fmt.Sprintf("key-%06d", i), strings.Repeat("v", 100), 1)
		want[string(w.Key)] = w.Record
	}
	if got := collect(t, st, nil); !slices.EqualFunc(want.from(nil), got, equalWrites) {
		t.Errorf("%d records, not %d, or others", len(got), len(want))
	}
	digest, _ := want.digest()
	if got := st.Digest(); got != digest {
		t.Errorf("digest %+v, not %+v", got, digest)
	}
	if size := fileSize(d.path(testName)); size > 5*digest.Bytes/2 {
		t.Errorf("the file has %d bytes for %d", size, digest.Bytes)
	}
	// And so it is after a restart.
	again := openDisk(t, killedCopy(t, d.dir), Options{})
	if got := openStore(t, again).Digest(); got != digest {
		t.Errorf("after a restart: digest %+v, not %+v", got, digest)
	}
}

// Damage is not copied: the old file stays, and says so.
func TestRewriteRefusesDamage(t *testing.T) {
	st, path := createDiskStore(t)
	var writes []Write
	for i := range 5000 {
		writes = append(writes, write(fmt.Sprintf("k%04d", i), fmt.Sprintf("<value %04d>", i), 1))
	}
	if err := appendSync(st, writes...); err != nil {
		t.Fatal(err)
	}
	if err := rewriteNow(st, 0); err != nil {
		t.Fatal(err)
	}
	patch(t, path, []byte("<value 0050>"), []byte("<value 0051>"))
	if err := rewriteNow(st, 0); err == nil {
		t.Error("a damaged record was copied")
	}
	if r, ok, err := st.Get([]byte("k0051")); !ok || err != nil || !bytes.Equal(r.Value, []byte("<value 0051>")) {
		t.Errorf("%q, %v, %v", r.Value, ok, err)
	}
	if _, ok, err := st.Get([]byte("k0050")); ok || err == nil {
		t.Errorf("%v, %v", ok, err)
	}
	put(t, st, "k0052", "new", 2) // beside it all goes on
	if err := rewriteNow(st, 0); err != nil {
		t.Error(err)
	}
}

// noSyncFS syncs nothing: for tests that do not ask what survives.
type noSyncFS struct{ vfs.OS }

type noSyncFile struct{ vfs.File }

func (noSyncFS) Create(path string, size int64) (vfs.File, error) {
	f, err := vfs.OS{}.Create(path, 0)
	if err != nil {
		return nil, err
	}
	return noSyncFile{f}, os.Truncate(path, size)
}

func (noSyncFS) Open(path string) (vfs.File, error) {
	f, err := vfs.OS{}.Open(path)
	return noSyncFile{f}, err
}

func (noSyncFS) SyncDir(string) error { return nil }
func (noSyncFile) Sync() error        { return nil }

func (f noSyncFile) Commit(_ *vfs.Ring, b []byte, at int64) error { return vfs.WriteThenSync(f, b, at) }

package storage

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
)

// scattered is the distance between keys that change about a twentieth of the pages.
var scattered = int(15 * bolt.PageSize >> 10)

// appendedStore is a store whose file is large enough to be appended to, with what it must hold.
type appendedStore struct {
	*diskStore
	t     *testing.T
	model modelStore
	time  uint64
}

func newAppendedStore(t *testing.T, dir string, opts Options) *appendedStore {
	t.Helper()
	testenv.Long(t)
	testenv.SlowUnderRace(t)
	opts.Low, opts.Critical, opts.MemtableBytes = Mark{Bytes: 1}, Mark{Bytes: 1}, 4<<20
	s := &appendedStore{diskStore: createStore(t, openDisk(t, dir, opts)).(*diskStore), t: t, model: modelStore{}}
	s.flushWaiters.Add(1)
	s.writeEvery(1)
	if err := errors.Join(s.flush(), s.disk.trim(), s.disk.log.RemoveSpares()); err != nil {
		t.Fatal(err)
	}
	return s
}

// writeEvery writes every nth key, other ones each time.
func (s *appendedStore) writeEvery(n int) {
	s.t.Helper()
	s.time++
	var writes []Write
	for i := int(s.time) * 7 % n; i < largeRecords; i += n {
		w := write(numberedKey(i), fmt.Sprintf("%1000d", s.time), s.time)
		writes, s.model[numberedKey(i)] = append(writes, w), w.Record
	}
	if err := appendSync(s, writes...); err != nil {
		s.t.Fatal(err)
	}
}

// flushSome flushes scattered records, and returns the size of the file.
func (s *appendedStore) flushSome() int64 {
	s.t.Helper()
	s.writeEvery(scattered)
	if err := s.flush(); err != nil {
		s.t.Fatal(err)
	}
	return fileSize(s.path())
}

// Scattered records cost one commit and no scattered write.
func TestFlushAppends(t *testing.T) {
	s := newAppendedStore(t, testenv.TempDir(t), Options{})
	for round := range 3 {
		pages, commit := storagetest.ReadFile(t, s.path())[2*bolt.PageSize:], commitOf(t, s.path())
		s.flushSome()
		if !bytes.HasPrefix(storagetest.ReadFile(t, s.path())[2*bolt.PageSize:], pages) || commitOf(t, s.path()) != commit+1 {
			t.Fatalf("round %d has overwritten pages, or made several commits", round)
		}
	}
	long := write(strings.Repeat("k", 2*bolt.KeySegment), "is left to bbolt", 1)
	s.model[string(long.Key)] = long.Record
	if err := appendSync(s, long); err != nil {
		t.Fatal(err)
	}
	s.flushSome()
	s.flushSome()
	s.model.mustMatch(t, s.diskStore)
}

// The less space is free, the less of it a file wastes.
func TestAppendedFileIsBounded(t *testing.T) {
	s := newAppendedStore(t, testenv.TempDir(t), Options{})
	compact := fileSize(s.path())
	for _, c := range []struct{ free, least, most int64 }{{100, 125, 160}, {4, 112, 122}, {1, 100, 112}} {
		s.disk.space.now.Store(&Space{Known: true, Free: c.free * compact})
		if err := rewriteNow(s.diskStore, 0); err != nil {
			t.Fatal(err)
		}
		var largest int64
		for range 20 {
			largest = max(largest, s.flushSome())
		}
		if percent := 100 * largest / compact; percent < c.least || percent > c.most {
			t.Errorf("with room for %d copies, the file has grown to %d %%", c.free, percent)
		}
	}
	s.model.mustMatch(t, s.diskStore)
}

// Gets, scans, counts and the scrub go on while the file is appended to, rewritten and evicted.
func TestReadsDuringAppends(t *testing.T) {
	s := newAppendedStore(t, testenv.TempDir(t), Options{})
	var flushed atomic.Uint64
	var stop atomic.Bool
	var readers sync.WaitGroup
	defer readers.Wait()
	defer stop.Store(true)
	for name, read := range map[string]func() (bool, error){
		"get": func() (bool, error) {
			time := flushed.Load()
			r, ok, err := s.Get([]byte(numberedKey(int(time) * 7 % scattered)))
			return ok && r.Stamp.Time >= time, err
		},
		"scan": func() (bool, error) {
			n := 0
			err := s.Ascend(nil, func([]byte, vnodes.Record) bool { n++; return true })
			return n == largeRecords, err
		},
		"count": func() (bool, error) { return s.Digest().Records == largeRecords, nil },
		"scrub and evict": func() (bool, error) {
			found, err := s.disk.Verify(testName)
			_, evictErr := s.file.evict(s.diskStore)
			return true, errors.Join(found, err, evictErr)
		},
	} {
		readers.Go(func() {
			var y yielder
			for !stop.Load() {
				if right, err := read(); !right || err != nil {
					t.Errorf("%s: right %v, %v", name, right, err)
					return
				}
				y.yield(1 << 20)
			}
		})
	}
	for range 15 {
		s.flushSome()
		flushed.Store(s.time)
	}
	s.model.mustMatch(t, s.diskStore)
}

// The power fails at each step of an append, and after it. The last write may overtake the others.
func TestCrashWhileAppending(t *testing.T) {
	for failAt, done := 1, false; !done; failAt++ {
		dir := testenv.TempDir(t)
		sim := newSimDisk(dir)
		s := newAppendedStore(t, dir, Options{FS: sim})
		s.flushSome()
		s.writeEvery(scattered)
		steps := 0
		sim.setHook(func(_ int, what string) error {
			if strings.HasSuffix(what, ".bolt") {
				steps++
			}
			sim.crashed = steps == failAt
			if sim.crashed {
				return errCrashed
			}
			return nil
		})
		done = s.flush() == nil
		if done && steps == 0 {
			t.Fatal("the flush has not appended")
		}
		for _, torn := range []int{0, 512} {
			again := testenv.TempDir(t)
			opts := s.disk.opts
			opts.FS = sim.image(t, again, torn, true)
			state, err := peekState(filepath.Join(again, testName))
			if err != nil || done && state != s.state {
				t.Fatalf("step %d: the file covers %v, and the log may be trimmed to %v; %v", failAt, state.covered, s.state.covered, err)
			}
			next := appendedStore{openStore(t, openDisk(t, again, opts)).(*diskStore), t, maps.Clone(s.model), s.time}
			next.flushSome()
			next.model.mustMatch(t, next.diskStore)
			_, _ = next.disk.Close(), os.RemoveAll(again)
		}
		_, _ = s.disk.Close(), os.RemoveAll(dir)
	}
}

// The disk is full at each step of an append. That can be tried again, unless the meta page may have been lost.
func TestAppendOnFullDisk(t *testing.T) {
	files := storagetest.NewFaultFS()
	s := newAppendedStore(t, testenv.TempDir(t), Options{FS: files})
	path, size := s.path(), fileSize(s.path())
	failAt := func(step int) (syncs int, err error) {
		files.Set(func(op, at string) error {
			if at != path || op == "read" {
				return nil
			}
			step--
			if step == 0 {
				return &os.PathError{Op: op, Path: at, Err: syscall.ENOSPC}
			}
			if op == "sync" {
				syncs++
			}
			return nil
		})
		defer files.Set(nil)
		err = s.flush()
		return syncs, err
	}
	s.writeEvery(scattered)
	step := 1
	for syncs := 0; syncs == 0; step++ { // up to the write of the meta page
		var err error
		syncs, err = failAt(step)
		if !errors.Is(err, syscall.ENOSPC) || s.hasFailed() || syncs == 0 && fileSize(path) != size {
			t.Fatalf("step %d: failed %v, grown by %d; %v", step, s.hasFailed(), fileSize(path)-size, err)
		}
		s.model.mustMatch(t, s.diskStore)
	}
	s.flushSome()
	s.model.mustMatch(t, s.diskStore)
	if _, err := failAt(step); err == nil || !s.hasFailed() {
		t.Errorf("the store goes on after the last sync has failed: %v", err)
	}
	s.model.mustMatch(t, openStore(t, openDisk(t, killedCopy(t, s.disk.dir), Options{})))
}

// A file with a damaged record cannot be rewritten. That is tried once, and then the file stops growing.
func TestDamagedFileIsUpdatedInPlace(t *testing.T) {
	reports := 0
	s := newAppendedStore(t, testenv.TempDir(t), Options{Damaged: func(string, func() bool, error) { reports++ }})
	put(t, s, "victim", "<intact>", 1)
	compact := s.flushSome()
	patch(t, s.path(), []byte("<intact>"), []byte("<broken>"))
	for range 30 {
		s.flushSome()
	}
	if size := fileSize(s.path()); reports != 1 || size > compact*17/10 {
		t.Errorf("%d reports; the file has grown from %d to %d bytes", reports, compact, size)
	}
	if _, _, err := s.Get([]byte("victim")); !errors.Is(err, ErrCorrupt) {
		t.Errorf("the damaged record: %v", err)
	}
	for key, want := range s.model {
		holds(t, s, key, string(want.Value))
	}
}

// Another program fills the disk, so that an aged file cannot be copied. Its flushes must go on, or the log is never trimmed.
func TestAgedFileIsFlushedWithoutRoomForACopy(t *testing.T) {
	files := storagetest.NewFaultFS()
	s := newAppendedStore(t, testenv.TempDir(t), Options{FS: files})
	compact := fileSize(s.path())
	s.disk.space.now.Store(&Space{Known: true, Free: 100 * compact})
	for size := compact; size < compact*9/8; {
		size = s.flushSome()
	}
	s.disk.space.now.Store(&Space{Known: true, Free: compact / 2, Level: Critical})
	copyPath := s.path() + tempSuffix
	files.Set(func(op, path string) error {
		if op == "write" && path == copyPath {
			return &os.PathError{Op: op, Path: path, Err: syscall.ENOSPC}
		}
		return nil
	})
	aged := s.flushSome()
	files.Set(nil)
	s.disk.space.now.Store(&Space{Known: true, Free: 2 * compact})
	if size := s.flushSome(); size >= aged {
		t.Errorf("with room for a copy, the file has gone from %d to %d bytes", aged, size)
	}
	s.model.mustMatch(t, s.diskStore)
}

// restart continues with what a killed process has left.
func (s *appendedStore) restart() {
	s.t.Helper()
	d := openDisk(s.t, killedCopy(s.t, s.disk.dir), s.disk.opts)
	s.diskStore = openStore(s.t, d).(*diskStore)
	s.flushWaiters.Add(1)
}

// The waste stays well below a quarter. From there on a flush may rewrite the file, depending on the file's random id.
func TestWasteOutlivesARestart(t *testing.T) {
	s := newAppendedStore(t, testenv.TempDir(t), Options{})
	compact := fileSize(s.path())
	for fileSize(s.path()) < compact*11/10 {
		s.flushSome()
	}
	s.restart()
	want := s.flushSome() - compact
	if s.use.rewritten != 0 || s.use.wasted < want*2/3 || s.use.wasted > want*4/3 {
		t.Errorf("%d bytes count as wasted, want about %d", s.use.wasted, want)
	}
}

// The unused rest of a page is no waste, since a rewrite would leave it too.
func TestRestartDoesNotAgeAFile(t *testing.T) {
	testenv.Long(t)
	for _, length := range []int{100, 1300, 2100, 4200, 100_000} {
		st, _ := createDiskStore(t)
		var writes []Write
		for i := range 5 << 20 / (length + 50) {
			writes = append(writes, write(numberedKey(i), strings.Repeat("v", length), 1))
		}
		if err := errors.Join(appendSync(st, writes...), st.Close()); err != nil {
			t.Fatal(err)
		}
		st = openStore(t, st.disk).(*diskStore)
		put(t, st, "new", "v", 2)
		if err := st.flush(); err != nil || st.use.rewritten != 0 || st.use.wasted > st.use.size/10 {
			t.Errorf("values of %d bytes: %+v, %v", length, st.use, err)
		}
	}
}

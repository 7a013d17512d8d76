package storage

import (
	"errors"
	"io/fs"
	"strings"
	"syscall"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
)

// commitLongValue makes the file of st grow by more than its size. The caller holds flushMu, as for any commit.
func commitLongValue(st *diskStore) error {
	return st.file.use(st, func(f *bolt.File) error {
		return f.Update(func(tx *bolt.Tx) error {
			return tx.SetValue(bolt.Meta, "long", make([]byte, 2*fileSize(st.path())))
		})
	})
}

// withoutGrowth calls fn while no file may grow beyond that of st, and st is not flushed.
func withoutGrowth(t *testing.T, st *diskStore, fn func()) {
	st.flushMu.Lock()
	defer st.flushMu.Unlock()
	size := fileSize(st.path())
	var was syscall.Rlimit
	err := syscall.Getrlimit(syscall.RLIMIT_FSIZE, &was)
	if err := errors.Join(err, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: uint64(size), Max: was.Max})); err != nil {
		t.Fatal(err)
	}
	defer syscall.Setrlimit(syscall.RLIMIT_FSIZE, &was)
	fn()
}

// wantErrno checks that err has what vfs.IsRetryable goes by.
func wantErrno(t *testing.T, err error, want syscall.Errno) {
	t.Helper()
	if path, ok := errors.AsType[*fs.PathError](err); !ok || !errors.Is(path, want) {
		t.Errorf("%v does not wrap a PathError of %q", err, want)
	}
}

func TestFailedGrowthKeepsItsCause(t *testing.T) {
	testenv.Long(t)
	d := openDisk(t, testenv.TempDir(t), Options{})
	_, model := largeStore(t, d)
	st := openStore(t, d).(*diskStore)
	updateEvery(t, st, model, 50, 3)
	var err error
	withoutGrowth(t, st, func() { err = commitLongValue(st) })
	wantErrno(t, err, syscall.EFBIG)
	updateEvery(t, st, model, 50, 4)
	model.mustMatch(t, st)
}

// bbolt unmaps the file before it maps it again, and is of no use if that fails.
func TestFileIsReopenedAfterAFailedRemapping(t *testing.T) {
	testenv.Long(t)
	d := openDisk(t, testenv.TempDir(t), Options{})
	_, model := largeStore(t, d)
	st := openStore(t, d).(*diskStore)
	holds(t, st, numberedKey(1), "1"+strings.Repeat("v", 1000))
	st.flushMu.Lock()
	testenv.BreakMapping(t, st.path())
	old := st.file.bolt
	wantErrno(t, commitLongValue(st), syscall.EACCES)
	err := old.View(func(*bolt.Reader) error { return nil }) // as a count of the records that began before the failure
	_ = st.fail(err)
	st.flushMu.Unlock()
	updateEvery(t, st, model, 50, 4)
	model.mustMatch(t, st)
}

// After a failed commit bbolt would walk the whole file, on a goroutine whose panic ends the process.
func TestFailedCommitMeetsNoDamage(t *testing.T) {
	testenv.Long(t)
	origin, _ := largeStore(t, openDisk(t, testenv.TempDir(t), Options{}))
	content := storagetest.ReadFile(t, origin.path())
	for _, leaf := range pagesWith(t, content, leafPage, numberedKey(largeRecords-1)) {
		clear(leaf[:8]) // its id
	}
	opened, err := openCopy(t, origin, content)
	if err != nil {
		t.Fatal(err)
	}
	st := opened.(*diskStore)
	for time := range uint64(2) { // the first commit drops the stored list of free pages
		put(t, st, numberedKey(10), "new", 3+time)
		if err := updateNow(st); err != nil {
			t.Fatal(err)
		}
		withoutGrowth(t, st, func() { err = commitLongValue(st) })
		wantErrno(t, err, syscall.EFBIG)
	}
	holds(t, st, numberedKey(10), "new")
	if _, _, err := st.Get([]byte(numberedKey(largeRecords - 1))); !errors.Is(err, ErrCorrupt) {
		t.Errorf("the damaged record: %v", err)
	}
}

package storage

import (
	"errors"
	"io/fs"
	"slices"
	"syscall"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
)

// twoStores makes a store under testName with the key "old", and another with the key "new".
func twoStores(t *testing.T, s Storage) (old, st Store) {
	t.Helper()
	old, err := s.Create(testID, testName)
	if err == nil {
		st, err = s.Create(testID, filledName)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = old.Close(), st.Close() })
	put(t, old, "old", "1", 1)
	put(t, st, "new", "2", 2)
	return old, st
}

func wantKeys(t *testing.T, st Store, want ...string) {
	t.Helper()
	if got := collect(t, st, nil); !slices.EqualFunc(got, want, func(w Write, key string) bool { return string(w.Key) == key }) {
		t.Errorf("the store has %v, want %q", got, want)
	}
}

func TestReplace(t *testing.T) {
	eachStorage(t, func(t *testing.T, open func(testing.TB) Storage) {
		s := open(t)
		old, st := twoStores(t, s)
		if _, foreign := twoStores(t, open(t)); !errors.Is(Replace(old, foreign), fs.ErrInvalid) {
			t.Error("replaced by a store of another storage")
		}
		if err := Replace(old, st); err != nil {
			t.Fatal(err)
		}
		if _, _, err := old.Get([]byte("old")); !errors.Is(err, ErrClosed) || !errors.Is(Replace(old, st), ErrClosed) {
			t.Errorf("the old store is still in use: %v", err)
		}
		put(t, st, "newer", "3", 3)
		if names, err := s.List(); err != nil || !slices.Equal(names, []string{testName}) {
			t.Errorf("%v, %v", names, err)
		}
		if d, ok := s.(*Disk); ok { // the log has entries of both
			wantKeys(t, openStore(t, openDisk(t, killedCopy(t, d.dir), Options{})), "new", "newer")
		}
		if err := st.Close(); err != nil {
			t.Fatal(err)
		}
		wantKeys(t, openStore(t, s), "new", "newer")
	})
}

// If the renaming is not known to be durable, the old store must acknowledge nothing more: a restart may not find it.
func TestReplaceInDoubt(t *testing.T) {
	files, damaged := storagetest.NewFaultFS(), make(chan string, 1)
	old, st := twoStores(t, openDisk(t, testenv.TempDir(t), Options{FS: files, Damaged: func(name string, _ func() bool, _ error) { damaged <- name }}))
	files.Set(func(op, _ string) error {
		if op == "sync of folder" {
			return &fs.PathError{Op: "open", Err: syscall.EMFILE}
		}
		return nil
	})
	err := Replace(old, st)
	files.Set(nil)
	if err == nil || appendSync(old, write("late", "3", 3)) == nil || len(damaged) != 1 {
		t.Errorf("the old store goes on after %v", err)
	}
}

package store

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
)

func eachStore(t *testing.T, test func(t *testing.T, f Folder)) {
	t.Run("dir", func(t *testing.T) { test(t, Dir(filepath.Join(t.TempDir(), "new", "dir"))) })
	t.Run("memory", func(t *testing.T) { test(t, Folder{Store: NewMemory(), Path: "p"}) })
}

func names(t *testing.T, f Folder, after string) (all []string) {
	t.Helper()
	for file, err := range f.List(t.Context(), after) {
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, file.Name)
	}
	return all
}

func TestOneOfManyWritersWins(t *testing.T) {
	eachStore(t, func(t *testing.T, f Folder) {
		var writing, done sync.WaitGroup
		var winners atomic.Int64
		writing.Add(8)
		for i := range 8 {
			done.Go(func() {
				err := f.Create(t.Context(), "a/b", func(w io.Writer) error {
					writing.Done()
					writing.Wait()
					_, err := fmt.Fprint(w, i)
					return err
				})
				if got, _ := f.ReadFile(t.Context(), "a/b", 1); err == nil && string(got) == fmt.Sprint(i) {
					winners.Add(1)
				} else if !errors.Is(err, fs.ErrExist) {
					t.Errorf("writer %d reads %q: %v", i, got, err)
				}
			})
		}
		done.Wait()
		if all := names(t, f, ""); winners.Load() != 1 || len(all) != 1 {
			t.Errorf("%d winners, and the files %v", winners.Load(), all)
		}
	})
}

func TestFailedWriteLeavesNothing(t *testing.T) {
	eachStore(t, func(t *testing.T, f Folder) {
		own := errors.New("the source broke off")
		err := f.Create(t.Context(), "x", func(w io.Writer) error {
			fmt.Fprint(w, "half")
			return own
		})
		if all := names(t, f, ""); err != own || len(all) > 0 {
			t.Errorf("%v, and the files %v", err, all)
		}
		if _, err := f.Open(t.Context(), "x"); !errors.Is(err, fs.ErrNotExist) || Failed(err) {
			t.Error(err)
		}
	})
}

func TestListIsInOrderOfNames(t *testing.T) {
	eachStore(t, func(t *testing.T, f Folder) {
		all := []string{"a-1", "a.x", "a/b/c", "a/b0", "a0", "b/1", "b/2"}
		for _, name := range all {
			if err := f.WriteFile(t.Context(), name, nil); err != nil {
				t.Fatal(err)
			}
		}
		for i, after := range append([]string{""}, all...) {
			if got := names(t, f, after); !slices.Equal(got, all[i:]) {
				t.Errorf("after %q: %v", after, got)
			}
		}
		if got := names(t, f.At("a"), "b/"); !slices.Equal(got, []string{"b/c", "b0"}) {
			t.Errorf("in a: %v", got)
		}
		if got, err := f.Subfolders(t.Context()); err != nil || !slices.Equal(got, []string{"a", "b"}) {
			t.Errorf("the subfolders are %v: %v", got, err)
		}
		for _, name := range append(all, "never") {
			if err := f.Delete(t.Context(), name); err != nil {
				t.Error(err)
			}
		}
		if dirs, _ := os.ReadDir(f.String()); len(dirs) > 0 || names(t, f, "") != nil {
			t.Errorf("left: %v", dirs)
		}
	})
}

func TestRelLeadsToTheOther(t *testing.T) {
	dir, m := t.TempDir(), Folder{Store: NewMemory()}
	for _, pair := range [][2]Folder{{Dir(filepath.Join(dir, "b")), Dir(filepath.Join(dir, "old", "a"))}, {m.At("x/b"), m.At("a")}, {m.At("b"), m}} {
		rel, err := pair[0].Rel(pair[1])
		if got := pair[0].At(rel); err != nil || got.Resolved().String() != pair[1].Resolved().String() {
			t.Errorf("from %s, %s leads to %s, not %s: %v", pair[0], rel, got, pair[1], err)
		}
	}
	if _, err := m.Rel(Dir(dir)); err == nil {
		t.Error("a path leads from memory to a disk")
	}
}

//go:build unix

package store

import (
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// linkedFolder has the files a/b/1 and a/b/2, of three bytes. name is a link.
func linkedFolder(t *testing.T, name string) (f Folder, target string) {
	t.Helper()
	f = Dir(testenv.MemoryDir(t))
	for _, file := range []string{"a/b/1", "a/b/2"} {
		if err := f.Create(t.Context(), file, threeBytes); err != nil {
			t.Fatal(err)
		}
	}
	return f, testenv.MoveAndLink(t, f.At(name).String(), testenv.MemoryDir(t))
}

func threeBytes(w io.Writer) error {
	_, err := io.WriteString(w, "abc")
	return err
}

func TestLinksStandForTheirTargets(t *testing.T) {
	for _, name := range []string{"a", "a/b", "a/b/1"} {
		f, target := linkedFolder(t, name)
		for file, err := range f.List(t.Context(), "") {
			if err != nil || file.Size != 3 {
				t.Errorf("link %s: listed %+v, %v", name, file, err)
			}
		}
		err := f.Delete(t.Context(), "a/b/1")
		if left := names(t, f, ""); err != nil || !slices.Equal(left, []string{"a/b/2"}) {
			t.Errorf("link %s: a delete leaves %v: %v", name, left, err)
		}
		if info, err := os.Stat(target); err == nil && !info.IsDir() {
			t.Errorf("link %s: the target is not deleted", name)
		}
	}
}

func TestBrokenLinkIsNoMissingFile(t *testing.T) {
	for _, name := range []string{".", "a", "a/b", "a/b/1"} {
		f, target := linkedFolder(t, name)
		if err := os.RemoveAll(target); err != nil {
			t.Fatal(err)
		}
		_, read := f.ReadFile(t.Context(), "a/b/1", 3)
		_, list := f.At("a/b").Empty(t.Context())
		create := f.Create(t.Context(), "a/b/1", threeBytes)
		for i, err := range []error{read, list, create, f.Delete(t.Context(), "a/b/1")} {
			if !Failed(err) || !strings.Contains(err.Error(), target) {
				t.Errorf("link %s, call %d: %v", name, i, err)
			}
		}
	}
}

//go:build unix

package backups

import (
	"errors"
	"os"
	"slices"
	"testing"

	"github.com/ringcore/ringcore/internal/archive/store"
)

func TestListGoesOnAfterABrokenLink(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := errors.Join(os.Symlink("gone", "a"), os.Mkdir("b", 0o700), os.WriteFile("b/file", nil, 0o600), os.Symlink("b", "c")); err != nil {
		t.Fatal(err)
	}
	if got, err := store.Dir(".").Subfolders(t.Context()); err != nil || !slices.Equal(got, []string{"a", "b", "c"}) {
		t.Errorf("%q, %v", got, err)
	}
	if isEmpty(t.Context(), store.Dir("a")) {
		t.Error("the link is passed over in silence")
	}
}

//go:build unix

package backups

import (
	"errors"
	"os"
	"testing"

	"github.com/ringcore/ringcore/internal/archive/store"
)

func TestListGoesOnAfterABrokenLink(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := errors.Join(os.Symlink("gone", "a"), os.Mkdir("b", 0o700), os.WriteFile("b/file", nil, 0o600), os.Symlink("b", "c")); err != nil {
		t.Fatal(err)
	}
	after := ""
	for _, want := range []string{"a", "b", "c", ""} {
		if got, err := nextFolder(t.Context(), store.Dir("."), after); got != want || err != nil {
			t.Errorf("%q, %v; want %q", got, err, want)
		}
		after = want + "/\U0010FFFF"
	}
}

package store

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The directory can be read, but the path of its file is too long for a stat.
func TestListingSkipsNoFileThatItCannotExamine(t *testing.T) {
	dir := t.TempDir()
	for len(dir) < 3900 {
		dir = filepath.Join(dir, strings.Repeat("d", 100))
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir)
	if err := os.WriteFile(strings.Repeat("f", 250), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if empty, err := Dir(dir).Empty(t.Context()); empty || err == nil {
		t.Errorf("empty: %t, %v", empty, err)
	}
}

package system

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
)

func TestFileIsReplacedWholeOrNotAtAll(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "file")
	if err := errors.Join(ReplaceFile(path, []byte("a long first text")), ReplaceFile(path, []byte("second"))); err != nil {
		t.Fatal(err)
	}
	tmp, err := os.CreateTemp(dir, "partial")
	if err != nil {
		t.Fatal(err)
	}
	if err := Install(tmp, path, io.ErrShortWrite); !errors.Is(err, io.ErrShortWrite) {
		t.Errorf("Install after a failed write: %v", err)
	}
	got, err := os.ReadFile(path)
	if files, _ := os.ReadDir(dir); err != nil || string(got) != "second" || len(files) != 1 {
		t.Errorf("the file holds %q, and there are %v: %v", got, files, err)
	}
}

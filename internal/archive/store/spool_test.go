package store

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
)

func TestSpoolLeavesNothingReadable(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	s, want := &Spool{Memory: 100}, map[string][]byte{}
	defer s.Close()
	for i := range 200 {
		name, item := fmt.Sprint(i%3), wire.AppendItem(nil, &wire.Item{Key: fmt.Append(nil, i), Value: []byte("secret")})
		if want[name] = append(want[name], item...); s.Append(name, item) != nil {
			t.Fatal("append", i)
		}
	}
	for name := range want {
		var copied bytes.Buffer
		var items []byte
		err := errors.Join(s.CopyTo(&copied, name), s.Items(name, func(it wire.Item) error { items = wire.AppendItem(items, &it); return nil }))
		if err != nil || !bytes.Equal(copied.Bytes(), want[name]) || !bytes.Equal(items, want[name]) {
			t.Errorf("file %s differs: %v", name, err)
		}
	}
	onDisk, err := io.ReadAll(s.disk)
	if err != nil || len(onDisk) < 1000 || bytes.Contains(onDisk, []byte("secret")) {
		t.Errorf("%d bytes on disk, which may be readable: %v", len(onDisk), err)
	}
	if left, _ := os.ReadDir(dir); len(left) > 0 && runtime.GOOS != "windows" {
		t.Errorf("a kill would leave %v", left)
	}
}

func TestSpoolWithoutTemporaryDirectory(t *testing.T) {
	for _, name := range []string{"TMPDIR", "TMP"} {
		t.Setenv(name, t.TempDir()+"/missing")
	}
	f := Folder{Store: &Spool{Memory: 3}}
	if err := f.WriteFile(t.Context(), "f", []byte("too long")); err == nil || !strings.Contains(err.Error(), "TMPDIR") {
		t.Error(err)
	}
	if _, err := f.Open(t.Context(), "f"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a part of the file is there: %v", err)
	}
}

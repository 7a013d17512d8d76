package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
)

// denyDescriptors makes the creation of files in folder fail with EMFILE.
func denyDescriptors(f *storagetest.FaultFS, folder string) {
	f.Set(func(op, path string) error {
		if op != "create" || filepath.Base(filepath.Dir(path)) != folder {
			return nil
		}
		return &os.PathError{Op: "open", Path: path, Err: syscall.EMFILE}
	})
}

// A process that has too many files open for a moment goes on afterwards: neither a store
// nor the log has failed.
func TestOutOfDescriptors(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		files := storagetest.NewFaultFS()
		d := openDisk(t, testenv.TempDir(t), Options{FS: files, SegmentBytes: 8 << 10})
		st := createStore(t, d).(*diskStore)
		put(t, st, "a", "v", 1)
		denyDescriptors(files, "kv")
		if err := st.flush(); !errors.Is(err, syscall.EMFILE) {
			t.Fatalf("a flush: %v", err)
		}
		files.Set(nil)
		if err := st.flush(); err != nil {
			t.Errorf("the next one: %v", err)
		}

		denyDescriptors(files, logDir)
		var refused error
		for i := 0; refused == nil && i < 100; i++ {
			refused = appendSync(st, write(fmt.Sprint(i), strings.Repeat("v", 1000), 1))
		}
		if !errors.Is(refused, syscall.EMFILE) || d.Err() != nil {
			t.Fatalf("%v; the log: %v", refused, d.Err())
		}
		files.Set(nil)
		storagetest.Until(t, "the log retries", func() bool {
			return appendSync(st, write("later", strings.Repeat("v", 1000), 2)) == nil
		})
	})
}

package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

// A deleted file shrinks step by step. One that still has a name, or may get it back in a crash, stays whole.
func TestReclaimer(t *testing.T) {
	const size = 5 * reclaimStep
	for name, c := range map[string]struct {
		remove func(path string) error
		hurry  bool
		want   int64
	}{
		"deleted":     {remove: os.Remove, want: size - 2*reclaimStep},
		"in a hurry":  {remove: os.Remove, hurry: true, want: size},
		"hard link":   {remove: func(path string) error { return errors.Join(os.Link(path, path+".copy"), os.Remove(path)) }, want: size},
		"not durable": {remove: func(path string) error { return errors.Join(os.Remove(path), errors.New("no sync")) }, want: size},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Run(t, func(t *testing.T) {
				f, err := OS{}.Create(filepath.Join(t.TempDir(), "file"), size)
				if err != nil {
					t.Fatal(err)
				}
				defer f.Close()
				r, path, stop := NewReclaimer(), f.(*osFile).Name(), make(chan struct{})
				var running sync.WaitGroup
				running.Go(func() { r.Run(stop, func() bool { return c.hurry }) })
				if err := r.Delete(path, func() error { return c.remove(path) }); (err != nil) != (name == "not durable") {
					t.Errorf("Delete: %v", err)
				}
				<-time.After(reclaimPause * 3 / 2)
				if got, err := f.Size(); got != c.want || err != nil {
					t.Errorf("%d bytes are left, want %d: %v", got, c.want, err)
				}
				close(stop)
				running.Wait()
				r.Close()
			})
		})
	}
}

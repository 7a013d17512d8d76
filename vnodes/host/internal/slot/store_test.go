package slot

import (
	"errors"
	"os"
	"syscall"
	"testing"

	"github.com/ringcore/ringcore/vnodes/storage"
)

// A slot whose file finds no descriptor is opened by the next call.
func TestSlotOpensLater(t *testing.T) {
	const path = "kv/p0001.bolt"
	st, err := storage.MemoryStorage().Create(storage.Identity{}, path)
	if err != nil {
		t.Fatal(err)
	}
	scarce := true
	slot := &Store{Name: path, open: func() (storage.Store, error) {
		if scarce {
			return nil, &os.PathError{Op: "open", Path: path, Err: syscall.EMFILE}
		}
		return st, nil
	}}
	if _, err := slot.get(); !errors.Is(err, syscall.EMFILE) {
		t.Errorf("%v", err)
	}
	scarce = false
	if _, err := slot.get(); err != nil {
		t.Errorf("with a descriptor: %v", err)
	}
}

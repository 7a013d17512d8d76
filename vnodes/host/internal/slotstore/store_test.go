package slotstore

import (
	"errors"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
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
	slot := &Store{Name: path, Open: func() (storage.Store, error) {
		if scarce {
			return nil, &os.PathError{Op: "open", Path: path, Err: syscall.EMFILE}
		}
		return st, nil
	}}
	if _, err := slot.Inner(); !errors.Is(err, syscall.EMFILE) {
		t.Errorf("%v", err)
	}
	scarce = false
	if _, err := slot.Inner(); err != nil {
		t.Errorf("with a descriptor: %v", err)
	}
}

// An open may wait for a flush. Others wait for it in a way that lets virtual time pass.
func TestTwoWaitForASlowOpen(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		opens := 0
		slot := &Store{Open: func() (storage.Store, error) {
			opens++
			time.Sleep(time.Second)
			return nil, os.ErrNotExist
		}}
		var readers sync.WaitGroup
		for range 2 {
			readers.Go(func() { _, _ = slot.Inner() })
		}
		readers.Wait()
		if opens != 1 {
			t.Errorf("%d opens", opens)
		}
	})
}

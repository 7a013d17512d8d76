package slot

import (
	"errors"
	"os"
	"syscall"
	"testing"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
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

// followedStore starts a tail in the middle of Append.
type followedStore struct {
	storage.Store
	v    *Vnode
	tail *Tail
}

func (s *followedStore) Append(writes []storage.Write, done func(error)) {
	s.tail = s.v.Follow()
	s.Store.Append(writes, done)
}

// A tail that begins while a record is being appended has it, as no wait for what
// was appended before need include it.
func TestTailBegunDuringAppend(t *testing.T) {
	st, err := storage.MemoryStorage().Create(storage.Identity{}, "kv/p0000.bolt")
	if err != nil {
		t.Fatal(err)
	}
	v := &Vnode{Service: new(service.Service), tails: make(map[*Tail]struct{})}
	v.table = &Table{Appending: func(*Vnode, []storage.Write) bool { return false }}
	followed := &followedStore{Store: st, v: v}
	v.Store = openSlotStore(followed)
	v.Append([]storage.Write{{Key: []byte("k"), Record: vnodes.Record{Stamp: vnodes.Stamp{Time: 1}}}}, func(error) {})
	if _, ok := followed.tail.Take()["k"]; !ok {
		t.Error("the tail has missed the record")
	}
}

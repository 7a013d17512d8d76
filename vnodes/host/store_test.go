package host

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage"
)

func write(key, value string, time uint64) storage.Write {
	return storage.Write{Key: []byte(key), Record: vnodes.Record{Stamp: vnodes.Stamp{Time: time}, Value: []byte(value)}}
}

func appendWait(st storage.Store, writes []storage.Write) error {
	done := make(chan error, 1)
	st.Append(writes, func(err error) { done <- err })
	return <-done
}

// openSlotStore wraps a store that is open already.
func openSlotStore(st storage.Store) *slotStore {
	s := new(slotStore)
	s.inner.Store(&st)
	return s
}

// collect is every record of st from key on.
func collect(t testing.TB, st storage.Store, from []byte) []storage.Write {
	t.Helper()
	var all []storage.Write
	err := st.Ascend(from, func(key []byte, r vnodes.Record) bool {
		r.Value = bytes.Clone(r.Value)
		all = append(all, storage.Write{Key: bytes.Clone(key), Record: r})
		return true
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// modelStore is what a store must look like.
type modelStore map[string]vnodes.Record

// miscounts reports a digest or hash tree of st that does not describe m.
func (m modelStore) miscounts(t testing.TB, st storage.Store) error {
	want := newMemoryStore(t)
	for key, r := range m {
		want.Append([]storage.Write{{Key: []byte(key), Record: r}}, func(error) {})
	}
	if got := st.Digest(); got != want.Digest() {
		return fmt.Errorf("digest %+v, not %+v", got, want.Digest())
	}
	tree, _ := want.Tree()
	if got, err := st.Tree(); got != tree || err != nil {
		return fmt.Errorf("the hash tree does not match the records: %v", err)
	}
	return nil
}

func newMemoryStore(t testing.TB) storage.Store {
	t.Helper()
	st, err := storage.MemoryStorage().Create(storage.Identity{}, "kv/p0001.bolt")
	if err != nil {
		t.Fatal(err)
	}
	return st
}

// newer reports whether a replaces b.
func newer(a, b *vnodes.Record) bool {
	winner := b.Newer(*a)
	return !sameRecord(&winner, b)
}

// wrongTree is a store that reports the hash tree of another.
type wrongTree struct {
	storage.Store
	other storage.Store
}

func (s wrongTree) Tree() (storage.Tree, error) { return s.other.Tree() }

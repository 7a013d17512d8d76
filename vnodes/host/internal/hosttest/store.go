package hosttest

import (
	"testing"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage"
)

func Write(key, value string, time uint64) storage.Write {
	return storage.Write{Key: []byte(key), Record: vnodes.Record{Stamp: vnodes.Stamp{Time: time}, Value: []byte(value)}}
}

func AppendWait(st storage.Store, writes []storage.Write) error {
	done := make(chan error, 1)
	st.Append(writes, func(err error) { done <- err })
	return <-done
}

func NewMemoryStore(t testing.TB) storage.Store {
	t.Helper()
	st, err := storage.MemoryStorage().Create(storage.Identity{}, "kv/p0001.bolt")
	if err != nil {
		t.Fatal(err)
	}
	return st
}

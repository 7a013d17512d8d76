package testcluster

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
)

// Service is a service of n replicas, all of whose partitions are served by v.
func Service(name string, n int, v vnodes.Vnode) vnodes.Service {
	return vnodes.Service{Name: name, N: n, New: func(ring.Partition) vnodes.Vnode { return v }}
}

// Services is the option for a node that runs just these services, beside kv.
func Services(all ...vnodes.Service) Option { return func(s *Spec) { s.Services = all } }

// Register is an exact vnode that keeps one value under each key.
type Register struct{}

// Command stores value.
func (Register) Command(tx *vnodes.Tx, value []byte) ([]byte, error) {
	tx.Put(tx.Key(), value)
	return nil, nil
}

// Query returns the value; nothing if there is none.
func (Register) Query(tx *vnodes.Tx, _ []byte) ([]byte, error) {
	value, _ := tx.Get(tx.Key())
	return bytes.Clone(value), nil
}

// Highest is a leaderless Register, for decimal numbers that only rise.
type Highest struct{ Register }

// Blind says that no command reads.
func (Highest) Blind([]byte) bool { return true }

// Resolve returns the highest of the replies; 0 if no replica has a value.
func (Highest) Resolve(_ []byte, replies [][]byte) ([]byte, error) {
	highest := 0
	for _, reply := range replies {
		n, _ := strconv.Atoi(string(reply)) // 0 for an empty reply
		highest = max(highest, n)
	}
	return strconv.AppendInt(nil, int64(highest), 10), nil
}

// Set is a Merger: each record is a set of bytes.
type Set struct{ Register }

// Command adds the bytes of cmd to the set.
func (Set) Command(tx *vnodes.Tx, cmd []byte) ([]byte, error) {
	have, _ := tx.Get(tx.Key())
	tx.Put(tx.Key(), union(have, cmd))
	return nil, nil
}

// Merge returns the union of both records.
func (Set) Merge(_ []byte, have, incoming vnodes.Record) vnodes.Record {
	r := have.Newer(incoming)
	r.Value = union(have.Value, incoming.Value)
	return r
}

// Resolve returns the union of the replies.
func (Set) Resolve(_ []byte, replies [][]byte) ([]byte, error) { return union(replies...), nil }

func union(sets ...[]byte) []byte {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(sets...))))
}

package service

import (
	"bytes"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// newest has no Merge, so the newest stamp wins.
type newest struct{}

func (newest) Command(*vnodes.Tx, []byte) ([]byte, error) { return nil, nil }

// longest merges by the longer value, then by its bytes: another rule than the stamp's.
type longest struct{ newest }

func (longest) Merge(_ []byte, have, incoming vnodes.Record) vnodes.Record {
	if d := len(incoming.Value) - len(have.Value); d > 0 || d == 0 && bytes.Compare(incoming.Value, have.Value) > 0 {
		return incoming
	}
	return have
}

// Whatever replicas hold, the effects make them equal: each holds the merge of all
// versions, and no more is sent than each lacks.
func TestReconcileMakesReplicasEqual(t *testing.T) {
	for _, user := range []vnodes.Vnode{newest{}, longest{}} {
		svc, err := New(vnodes.Service{Name: "kv", N: 1, New: func(ring.Partition) vnodes.Vnode { return user }}, 0, ring.MinPartitions)
		if err != nil {
			t.Fatal(err)
		}
		rapid.Check(t, func(t *rapid.T) {
			replicas := make([]map[string]vnodes.Record, rapid.IntRange(2, 5).Draw(t, "replicas"))
			records := make([][]byte, len(replicas))
			for i := range replicas {
				replicas[i] = rapid.MapOf(rapid.SampledFrom([]string{"a", "b", "c"}), rapid.Custom(func(t *rapid.T) vnodes.Record {
					at := rapid.Uint64Range(1, 4).Draw(t, "time") // one stamp, one version
					return vnodes.Record{Stamp: vnodes.Stamp{Time: at}, Value: bytes.Repeat([]byte{byte(at)}, int(5-at))}
				})).Draw(t, "holds")
				records[i] = storage.AppendWrites(nil, writesOf(replicas[i]))
			}
			effects, err := svc.Reconcile(records)
			if err != nil {
				t.Fatal(err)
			}
			for i, e := range effects {
				if e == nil {
					continue
				}
				writes, err := storage.ParseWrites(e)
				if err != nil {
					t.Fatal(err)
				}
				for _, w := range writes {
					have, ok := replicas[i][string(w.Key)]
					if ok && SameRecord(&have, &w.Record) {
						t.Fatalf("replica %d is sent what it has: %q", i, w.Key)
					}
					if ok {
						w.Record = svc.Merge(w.Key, have, w.Record)
					}
					replicas[i][string(w.Key)] = w.Record
				}
			}
			for i := range replicas {
				if !maps.EqualFunc(replicas[i], replicas[0], func(a, b vnodes.Record) bool { return SameRecord(&a, &b) }) {
					t.Fatalf("replica %d: %v, replica 0: %v", i, replicas[i], replicas[0])
				}
			}
		})
	}
}

func writesOf(m map[string]vnodes.Record) []storage.Write {
	var writes []storage.Write
	for _, key := range slices.Sorted(maps.Keys(m)) {
		writes = append(writes, storage.Write{Key: []byte(key), Record: m[key]})
	}
	return writes
}

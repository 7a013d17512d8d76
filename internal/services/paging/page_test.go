package paging

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/header"
)

// partition is the items of two replicas.
type partition [2][]wire.Item

// answer merges what the replicas send, as a coverage query does.
func (p partition) answer(body []byte, emit func(Item) error) error {
	newest := map[string]wire.Item{}
	merge := func(it wire.Item) error {
		if it.Stamp.Time > newest[string(it.Key)].Stamp.Time {
			newest[string(it.Key)] = it
		}
		return nil
	}
	h, _ := header.Parse(body, header.Paged)
	if !h.Has(header.Paged) {
		h.Window.Items = 1 << 30
	}
	for _, items := range p {
		err := Serve(h.Window, func(emit func(wire.Item) error) (err error) {
			for i := 0; i < len(items) && err == nil; i++ {
				err = emit(items[i])
			}
			return err
		}, merge)
		if err != nil {
			return err
		}
	}
	maps.DeleteFunc(newest, func(_ string, it wire.Item) bool { return it.Deleted })
	for _, key := range slices.Sorted(maps.Keys(newest)) {
		if err := emit(Item{Key: key, Value: newest[key].Value}); err != nil {
			return err
		}
	}
	return nil
}

// Replicas disagree, partitions share keys, some values are large, and one partition may be of an older version.
func TestPagesHaveEachItemOnce(t *testing.T) {
	large := make([]byte, MaxBytes/2)
	for seed := range uint64(60) {
		r := rand.New(rand.NewPCG(seed, 0))
		partitions := make([]partition, 1+r.IntN(3))
		var want, got []string
		for i := range 50 {
			for p := range partitions {
				newer := wire.Item{Key: fmt.Appendf(nil, "%02d", i), Stamp: wire.Stamp{Time: 2}, Deleted: r.IntN(2) == 0}
				if seed%20 == 1 && i%5 == 0 {
					newer.Value = large
				}
				ahead := r.IntN(2)
				partitions[p][ahead] = append(partitions[p][ahead], newer)
				partitions[p][1-ahead] = append(partitions[p][1-ahead], wire.Item{Key: newer.Key, Stamp: wire.Stamp{Time: 1}, Deleted: r.IntN(2) == 0})
				if !newer.Deleted {
					want = append(want, string(newer.Key))
				}
			}
		}
		q := Query{Windows: true, Run: func(body []byte, emit func(Item) error) error {
			for i, p := range partitions {
				if h, _ := header.Parse(body, header.Paged); h.Has(header.Paged) && i == 1 && seed%4 == 0 {
					return wire.Errorf(wire.NotSupported, "no such query")
				}
				if err := p.answer(body, emit); err != nil {
					return err
				}
			}
			return nil
		}}
		for cursor := Cursor(""); cursor != ""; {
			limit := 1 + r.IntN(30)
			items, next, err := Read(q, cursor, limit)
			if err != nil || len(items) >= limit+len(partitions) || len(items) == 0 && next != "" {
				t.Fatalf("seed %d: %d items for a limit of %d: %v", seed, len(items), limit, err)
			}
			for _, it := range items {
				got = append(got, it.Key)
			}
			cursor = next
		}
		if !slices.Equal(got, want) {
			t.Fatalf("seed %d: got %v, want %v", seed, got, want)
		}
	}
}

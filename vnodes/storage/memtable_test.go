package storage

import (
	"bytes"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringcore/ringcore/internal/testenv"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage/wal"
)

// A memtable is like a map of versions, whatever is asked of it in between.
func TestTableLikeModel(t *testing.T) {
	testenv.SlowUnderRace(t)
	pool := newBlockPool()
	defer pool.close()
	rapid.Check(t, func(rt *rapid.T) {
		tab := newMemtable(pool)
		defer tab.free()
		type versions []struct {
			at wal.Position
			r  vnodes.Record
		}
		model := make(map[string]versions)
		now, durable := wal.Position(1), wal.Position(1)
		var p excerpt // used again, as a chunk does
		// seen is the newest version before a position, nil if there is none.
		seen := func(key string, before wal.Position) *vnodes.Record {
			all := model[key]
			for i := range slices.Backward(all) {
				if all[i].at < before {
					return &all[i].r
				}
			}
			return nil
		}
		rt.Repeat(map[string]func(*rapid.T){
			"set": func(rt *rapid.T) {
				for range rapid.IntRange(1, 60).Draw(rt, "count") {
					key, r := drawStoreKey(rt), drawRecord(rt)
					if rapid.IntRange(0, 20).Draw(rt, "large") == 0 {
						r.Value = bytes.Repeat([]byte("x"), blockSize/4+rapid.IntRange(-100, 100_000).Draw(rt, "size"))
					}
					tab.set(key, &r, now, durable)
					model[string(key)] = append(model[string(key)], struct {
						at wal.Position
						r  vnodes.Record
					}{now, r})
					now++
				}
			},
			"sync": func(*rapid.T) { durable = now },
			"find": func(rt *rapid.T) {
				key := drawStoreKey(rt)
				for _, before := range []wal.Position{durable, now} {
					v, ok := tab.visible(key, before)
					want := seen(string(key), before)
					if ok != (want != nil) {
						rt.Fatalf("%s before %v: %v", shortKey(key), before, ok)
					}
					if !ok {
						continue
					}
					if got, err := cloneRecord(key, v.stored); err != nil || !equalRecords(got, *want) {
						rt.Fatalf("%s before %v: %+v, %v, not %+v", shortKey(key), before, got, err, want)
					}
				}
			},
			"from": func(rt *rapid.T) {
				for !tab.ordered() {
					tab.order()
				}
				from := drawStoreKey(rt)
				var want []string
				for _, key := range slices.Sorted(maps.Keys(model)) {
					if key >= string(from) && seen(key, durable) != nil {
						want = append(want, key)
					}
				}
				p.read(tab, from, durable, chunkRecords)
				if !p.truncated && len(p.items) != len(want) || p.truncated && len(p.items) == 0 {
					rt.Fatalf("%d of %d keys, cut %v", len(p.items), len(want), p.truncated)
				}
				for i, k := range p.items {
					got, err := parseRecord(k.key, k.stored)
					if string(k.key) != want[i] || err != nil || !equalRecords(got, *seen(want[i], durable)) {
						rt.Fatalf("number %d: %s, %v", i, shortKey(k.key), err)
					}
				}
			},
			"sorted": func(rt *rapid.T) {
				var keys []string
				if len(model) > 0 {
					for _, number := range tab.sorted(0, len(tab.keys)) {
						keys = append(keys, string(tab.key(number)))
					}
				}
				if !slices.Equal(keys, slices.Sorted(maps.Keys(model))) {
					rt.Fatalf("%d keys of %d, or in another order", len(keys), len(model))
				}
			},
		})
	})
}

// Updates of a key reuse its memory, but never that of the version that readers see.
func TestUpdatesReuseVersions(t *testing.T) {
	pool := newBlockPool()
	defer pool.close()
	for _, size := range []int{100, blockSize} {
		tab, key := newMemtable(pool), []byte("k")
		var settled int64
		for at := wal.Position(1); at < 1000; at++ {
			durable := at - at%4/3 // at times the previous version is not durable yet
			tab.set(key, &vnodes.Record{Stamp: vnodes.Stamp{Time: uint64(at)}, Value: make([]byte, size)}, at, durable)
			v, _ := tab.visible(key, durable)
			if r, err := parseRecord(key, v.stored); at > 1 && (err != nil || r.Stamp.Time != uint64(durable-1)) {
				t.Fatalf("before %d, readers see version %d: %v", durable, r.Stamp.Time, err)
			}
			if at%4 == 1 && at > 1 && tab.bytes != settled {
				t.Fatalf("version %d of %d bytes has grown the memtable from %d to %d", at, size, settled, tab.bytes)
			}
			settled = tab.bytes
		}
		tab.free()
	}
}

// Memory of memtables is used again, and goes when it is not needed.
func TestBlocksComeBack(t *testing.T) {
	pool := newBlockPool()
	defer pool.close()
	for range 10 {
		tab := newMemtable(pool)
		for i := range 2000 {
			r := vnodes.Record{Value: make([]byte, 1000)}
			tab.set([]byte{byte(i >> 8), byte(i)}, &r, wal.Position(i+1), 0)
		}
		r := vnodes.Record{Value: make([]byte, 1<<20)}
		tab.set([]byte("large"), &r, 9999, 0)
		tab.free()
	}
	spare := 0
	for size, of := range pool.spare {
		spare += size * len(of)
	}
	if n := len(pool.regions) * regionBlocks * blockSize; n > 4<<20 || len(pool.large) != 0 || spare > 5<<18 {
		t.Errorf("%d bytes for tables of 2 MB, %d for a large record, and %d large ones in use", n, spare, len(pool.large))
	}
	for range 300 {
		pool.shrink()
	}
	if len(pool.free) != 0 || len(pool.spare) != 0 {
		t.Errorf("%d blocks and %d sizes of large ones kept for nobody", len(pool.free), len(pool.spare))
	}
}

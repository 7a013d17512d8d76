package memtable

import (
	"bytes"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
	"github.com/ringcore/ringcore/vnodes/storage/wal"
)

// A memtable is like a map of versions, whatever is asked of it in between.
func TestTableLikeModel(t *testing.T) {
	testenv.Long(t)
	testenv.SlowUnderRace(t)
	pool := NewPool(false)
	defer pool.Close()
	rapid.Check(t, func(rt *rapid.T) {
		tab := New(pool)
		defer tab.Free()
		type versions []struct {
			at wal.Position
			r  vnodes.Record
		}
		model := make(map[string]versions)
		now, durable := wal.Position(1), wal.Position(1)
		var p Excerpt // used again, as a chunk does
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
					key, r := storagetest.DrawKey(rt), storagetest.DrawRecord(rt)
					if rapid.IntRange(0, 20).Draw(rt, "large") == 0 {
						r.Value = bytes.Repeat([]byte("x"), blockSize/4+rapid.IntRange(-100, 100_000).Draw(rt, "size"))
					}
					tab.Set(key, &r, now, durable)
					model[string(key)] = append(model[string(key)], struct {
						at wal.Position
						r  vnodes.Record
					}{now, r})
					now++
				}
			},
			"sync": func(*rapid.T) { durable = now },
			"find": func(rt *rapid.T) {
				key := storagetest.DrawKey(rt)
				for _, before := range []wal.Position{durable, now} {
					v, ok := tab.Visible(key, before)
					want := seen(string(key), before)
					if ok != (want != nil) {
						rt.Fatalf("%s before %v: %v", record.ShortKey(key), before, ok)
					}
					if !ok {
						continue
					}
					if got, err := record.Clone(key, v.Stored); err != nil || !storagetest.EqualRecords(got, *want) {
						rt.Fatalf("%s before %v: %+v, %v, not %+v", record.ShortKey(key), before, got, err, want)
					}
				}
			},
			"from": func(rt *rapid.T) {
				for !tab.Ordered() {
					tab.Order()
				}
				from := storagetest.DrawKey(rt)
				var want []string
				for _, key := range slices.Sorted(maps.Keys(model)) {
					if key >= string(from) && seen(key, durable) != nil {
						want = append(want, key)
					}
				}
				p.Read(&tab, nil, from, record.Ascending, durable, 256, 256<<10)
				if !p.Truncated && len(p.Items) != len(want) || p.Truncated && len(p.Items) == 0 {
					rt.Fatalf("%d of %d keys, truncated %v", len(p.Items), len(want), p.Truncated)
				}
				for i, k := range p.Items {
					got, err := record.Parse(k.Key, k.Stored)
					if string(k.Key) != want[i] || err != nil || !storagetest.EqualRecords(got, *seen(want[i], durable)) {
						rt.Fatalf("number %d: %s, %v", i, record.ShortKey(k.Key), err)
					}
				}
			},
			"sorted": func(rt *rapid.T) {
				var keys []string
				if len(model) > 0 {
					for _, number := range tab.Sorted() {
						keys = append(keys, string(tab.Key(number)))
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
	pool := NewPool(false)
	defer pool.Close()
	for _, size := range []int{100, blockSize} {
		tab, key := New(pool), []byte("k")
		var settled int64
		for at := wal.Position(1); at < 1000; at++ {
			durable := at - at%4/3 // at times the previous version is not durable yet
			tab.Set(key, &vnodes.Record{Stamp: vnodes.Stamp{Time: uint64(at)}, Value: make([]byte, size)}, at, durable)
			v, _ := tab.Visible(key, durable)
			if r, err := record.Parse(key, v.Stored); at > 1 && (err != nil || r.Stamp.Time != uint64(durable-1)) {
				t.Fatalf("before %d, readers see version %d: %v", durable, r.Stamp.Time, err)
			}
			if at%4 == 1 && at > 1 && tab.bytes != settled {
				t.Fatalf("version %d of %d bytes has grown the memtable from %d to %d", at, size, settled, tab.bytes)
			}
			settled = tab.bytes
		}
		tab.Free()
	}
}

// Memory of memtables is used again, and goes when it is not needed.
func TestBlocksComeBack(t *testing.T) {
	pool := NewPool(false)
	defer pool.Close()
	for range 10 {
		tab := New(pool)
		for i := range 2000 {
			r := vnodes.Record{Value: make([]byte, 1000)}
			tab.Set([]byte{byte(i >> 8), byte(i)}, &r, wal.Position(i+1), 0)
		}
		r := vnodes.Record{Value: make([]byte, 1<<20)}
		tab.Set([]byte("large"), &r, 9999, 0)
		tab.Free()
	}
	spare := 0
	for size, of := range pool.spare {
		spare += size * len(of)
	}
	if n := len(pool.regions) * regionBlocks * blockSize; n > 4<<20 || len(pool.large) != 0 || spare > 5<<18 {
		t.Errorf("%d bytes for tables of 2 MB, %d for a large record, and %d large ones in use", n, spare, len(pool.large))
	}
	for range 300 {
		pool.Shrink()
	}
	if len(pool.free) != 0 || len(pool.spare) != 0 {
		t.Errorf("%d blocks and %d sizes of large ones kept for nobody", len(pool.free), len(pool.spare))
	}
}

// Releasing a free memtable block leaves its neighbours intact.
func TestBlocksSmallerThanPages(t *testing.T) {
	for _, size := range []int{1 << 10, 4 << 10, 16 << 10, 64 << 10} {
		p := NewPool(false)
		t.Cleanup(p.Close)
		used, free := p.get(), p.get() // the last two blocks of the region; free comes first
		region := p.regions[0]
		p.pageSize, p.release = size, func(b []byte) { // as madvise, which rounds the length up
			clear(region[len(region)-2*blockSize:][:max(len(b), size)])
		}
		used[0] = 1
		p.put([][]byte{free})
		p.Shrink()
		if used[0] != 1 {
			t.Errorf("pages of %d bytes: a block in use was zeroed", size)
		}
	}
}

// A mark stays with its key, and makes Set tell what it replaces.
func TestMarks(t *testing.T) {
	pool := NewPool(false)
	defer pool.Close()
	tab, at := New(pool), wal.Position(0)
	set := func(value string) string {
		at++
		old, stored := tab.Set([]byte("k"), &vnodes.Record{Value: []byte(value)}, at, at)
		if old == nil {
			return ""
		}
		return string(old[record.Header:]) + string(stored[record.Header:])
	}
	if got := set("a") + set("b"); got != "" || !tab.Mark(0) || tab.Mark(0) || tab.Marked() != 1 {
		t.Fatalf("an unmarked key told %q; %d are marked", got, tab.Marked())
	}
	if got := set("c") + set("d"); got != "bccd" {
		t.Errorf("a marked key told %q", got)
	}
	if tab.UnmarkAll(); set("e") != "" || tab.Marked() != 0 {
		t.Error("the mark has stayed")
	}
}

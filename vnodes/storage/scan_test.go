package storage

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
)

// Scans in both directions agree with a model, over a file of many pages with nested buckets, a memtable of several
// runs, and writes that may not be durable yet.
func TestScanLikeModel(t *testing.T) {
	testenv.Long(t)
	eachStorage(t, func(t *testing.T, open func(testing.TB) Storage) {
		st, model, r := createStore(t, open(t)), modelStore{}, rand.New(rand.NewPCG(1, 2))
		key := func() string {
			if r.IntN(100) == 0 {
				return strings.Repeat("5", (1+r.IntN(2))*bolt.KeySegment-r.IntN(3)) + []string{"", "\x00", "4", "6"}[r.IntN(4)]
			}
			return fmt.Sprint(r.IntN(3000))
		}
		for round := range 40 {
			writes := make([]Write, 1<<r.IntN(10))
			for i := range writes {
				writes[i] = write(key(), fmt.Sprintf("%0100d", round), uint64(round))
				model[string(writes[i].Key)] = writes[i].Record
			}
			st.Append(writes, func(error) {})
			for _, from := range []string{"", "\x00", "a", key(), key(), strings.Repeat("5", bolt.KeySegment+round%3-1)} {
				all, rest := model.from(nil), model.from([]byte(from))
				wantScan(t, st, from, ScanOptions{Latest: true}, rest)
				if from != "" {
					all = all[:len(all)-len(rest)]
				}
				slices.Reverse(all)
				wantScan(t, st, from, ScanOptions{Latest: true, Descending: true}, all)

				prefix := from[:min(len(from), 1+round%4)]
				outside := func(w Write) bool { return !strings.HasPrefix(string(w.Key), prefix) }
				wantScan(t, st, from, ScanOptions{Latest: true, PrefixLen: len(prefix)}, slices.DeleteFunc(rest, outside))
				wantScan(t, st, from, ScanOptions{Latest: true, PrefixLen: len(prefix), Descending: true}, slices.DeleteFunc(all, outside))
			}
			if ds, ok := st.(*diskStore); ok && round%7 == 6 {
				if err := errors.Join(ds.Sync(), ds.flush()); err != nil {
					t.Fatal(err)
				}
			}
		}
	})
}

// A record whose damaged key has lost the prefix must not pass for the end of the scan.
func TestScanOfAPrefixNoticesADamagedKey(t *testing.T) {
	st, path := createDiskStore(t)
	if err := errors.Join(appendSync(st, write("map-a/1", "v", 1), write("map-a/2", "v", 1)), st.flush()); err != nil {
		t.Fatal(err)
	}
	put(t, st, "map-b/1", "unflushed", 2)
	patch(t, path, []byte("map-a/2"), []byte("map-c/2"))
	prefix := []byte("map-a/")
	err := Scan(st, prefix, ScanOptions{PrefixLen: len(prefix)}, func([]byte, vnodes.Record) bool { return true })
	if !errors.Is(err, ErrCorrupt) {
		t.Errorf("the scan returns %v", err)
	}
}

func wantScan(t *testing.T, st Store, from string, o ScanOptions, want []Write) {
	t.Helper()
	n := 0
	err := Scan(st, []byte(from), o, func(key []byte, r vnodes.Record) bool {
		if n == len(want) || !equalWrites(want[n], Write{Key: key, Record: r}) {
			t.Fatalf("%+v from %s: record %d of %d is %s", o, record.ShortKey([]byte(from)), n, len(want), record.ShortKey(key))
		}
		n++
		return true
	})
	if err != nil || n != len(want) {
		t.Fatalf("%+v from %s: %d of %d records, %v", o, record.ShortKey([]byte(from)), n, len(want), err)
	}
}

package backup

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/archive/store"
)

func TestChangesReplaceOlderRecords(t *testing.T) {
	for _, inMemory := range []int{store.SpoolMemory, 50} {
		dir, read, want := t.TempDir(), newWorld(), newWorld()
		for _, key := range []string{"deleted", "kept", "newer", "replaced"} {
			read.put(1, key, "read", 5)
		}
		read.put(2, "gone", "read", 5)
		w, err := Create(filepath.Join(dir, "full"), Manifest{ClusterID: "c", Partitions: len(read), Services: []Service{{Name: "kv"}}}, nil)
		if err != nil {
			t.Fatal(err)
		}
		w.changes.Memory = inMemory
		change := func(p int, key, value string, at uint64) error {
			return w.Change("kv", p, &wire.Item{Key: []byte(key), Stamp: wire.Stamp{Time: at << 16, Node: 1, ID: at}, Deleted: value == "", Value: []byte(value)})
		}
		part := func(p int) error { return w.Part("kv", p, read.part(p, nil), func(int) {}) }
		err = errors.Join(part(1), part(2), change(1, "deleted", "", 6), change(1, "newer", "changed", 4), change(1, "replaced", "changed", 7),
			change(1, "replaced", "again, older", 6), change(3, "added", "changed", 9), change(2, "gone", "changed", 6))
		w.DropChanges("kv", 2)
		delete(read[2], "gone")
		if err = errors.Join(err, part(2)); err != nil {
			t.Fatal(err)
		}
		if change(8, "k", "v", 1) == nil {
			t.Error("a change outside the ring is taken")
		}
		if _, err := w.Finish(); err != nil {
			t.Fatal(err)
		}
		want.put(1, "kept", "read", 5)
		want.put(1, "newer", "read", 5)
		want.put(1, "replaced", "changed", 7)
		want.put(3, "added", "changed", 9)
		chain, err := OpenChain(filepath.Join(dir, "full"))
		if err != nil {
			t.Fatal(err)
		}
		full := chain.Newest()
		if got := records(t, chain); !equal(got, want) || verify(full) != nil || full.Format != NewestFormat || full.Newest.UnixMilli() != 9 {
			t.Errorf("the backup has %v, want %v; %v; %+v", got, want, verify(full), full.Manifest)
		}

		// The changes of a base do not count.
		delete(want[3], "added")
		later := want.backup(t, filepath.Join(dir, "later"), chain)
		if got := records(t, Chain{later, full}); !equal(got, want) {
			t.Errorf("the incremental backup has %v, want %v", got, want)
		}

		if err := os.Truncate(filepath.Join(dir, "full", changesName("kv", 1)), 20); err != nil {
			t.Fatal(err)
		}
		err = chain.Records("kv", 1, func() error { return nil }, func(*wire.Item) error { return nil })
		if !errors.Is(err, ErrDamaged) || !errors.Is(verify(full), ErrDamaged) {
			t.Errorf("damaged changes: %v, %v", err, verify(full))
		}
	}
}

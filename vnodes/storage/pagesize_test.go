package storage

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
)

// repage rewrites the bbolt file at path as bbolt does on a machine with another page size.
func repage(t *testing.T, path string, size int) {
	t.Helper()
	from, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true})
	if err != nil {
		t.Fatal(err)
	}
	to, err := bbolt.Open(path+tempSuffix, 0o600, &bbolt.Options{PageSize: size, NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(bbolt.Compact(to, from, 0), to.Close(), from.Close(), os.Rename(path+tempSuffix, path)); err != nil {
		t.Fatal(err)
	}
}

// forPageSizes runs fn with the page sizes of real machines, and with one below any machine's.
func forPageSizes(t *testing.T, fn func(t *testing.T, size int)) {
	t.Parallel()
	for _, size := range []int{1 << 10, 4 << 10, 16 << 10, 64 << 10} {
		t.Run(fmt.Sprint(size), func(t *testing.T) { fn(t, size) })
	}
}

// movedDisk opens a copy of a killed node's directory whose files have pages of size bytes.
// It holds testName and the staging store filledName, each with one record only in the log.
func movedDisk(t *testing.T, size int) (*Disk, modelStore) {
	t.Helper()
	opts := Options{FS: noSyncFS{}, SegmentBytes: 64 << 10, ScrubBytes: 1 << 40}
	d, model := openDisk(t, testenv.TempDir(t), opts), modelStore{}
	staging, err := d.Fill(testID, filledName)
	if err != nil {
		t.Fatal(err)
	}
	var writes []Write
	for i := range 1500 {
		writes = append(writes, write(fmt.Sprintf("k%04d", i), strings.Repeat("v", i%200), 1))
	}
	writes = append(writes, write("large", strings.Repeat("v", 150_000), 1))
	logged := write("in the log", "v", 2)
	for _, w := range append(writes, logged) {
		model[string(w.Key)] = w.Record
	}
	st := createStore(t, d)
	err = errors.Join(appendSync(st, writes...), appendSync(staging, writes...), d.Flush(),
		appendSync(st, logged), appendSync(staging, logged))
	if err != nil {
		t.Fatal(err)
	}
	if err := d.log.AwaitSegment(0); err != nil { // no file is renamed during the copy
		t.Fatal(err)
	}
	dir := killedCopy(t, d.dir)
	repage(t, filepath.Join(dir, testName), size)
	repage(t, filepath.Join(dir, filledName), size)
	return openDisk(t, dir, opts), model
}

// Stores from a machine with another page size are read, scrubbed, updated and rewritten.
func TestStoresOfOtherPageSizes(t *testing.T) {
	testenv.Long(t)
	forPageSizes(t, func(t *testing.T, size int) {
		d, model := movedDisk(t, size)
		for _, name := range []string{testName, filledName} {
			st, err := d.Open(testID, name)
			if err != nil {
				t.Fatal(err)
			}
			check := func(step string, err error) {
				t.Helper()
				found, verifyErr := d.Verify(name)
				_, ok, getErr := st.Get([]byte("k0700 absent"))
				if err := errors.Join(err, found, verifyErr, getErr, model.miscounts(st)); err != nil || ok {
					t.Fatalf("%s, %s: %v; absent key found: %v", name, step, err, ok)
				}
				holds(t, st, "k1403", "vvv")
				if !slices.EqualFunc(collect(t, st, nil), model.from(nil), equalWrites) {
					t.Errorf("%s, %s: the records differ", name, step)
				}
			}
			check("opened", nil)
			check("updated", updateNow(st.(*diskStore)))
			check("rewritten", rewriteNow(st.(*diskStore), 0))
		}
	})
}

// Salvage finds the page size even when both meta pages have lost it.
func TestSalvageOfOtherPageSizes(t *testing.T) {
	testenv.Long(t)
	forPageSizes(t, func(t *testing.T, size int) {
		d, model := movedDisk(t, size)
		q, err := d.Quarantine(testName)
		if err != nil {
			t.Fatal(err)
		}
		content := storagetest.ReadFile(t, q.path)
		clear(content[:2*size])
		got := modelStore{}
		err = errors.Join(os.WriteFile(q.path, content, 0o600), d.Salvage(q, func(writes []Write) error {
			for _, w := range writes {
				got[string(w.Key)] = w.Record
			}
			return nil
		}))
		if err != nil || !maps.EqualFunc(got, model, storagetest.EqualRecords) {
			t.Errorf("salvaged %d of %d records: %v", len(got), len(model), err)
		}
	})
}

func TestJournalOfOtherPageSizes(t *testing.T) {
	forPageSizes(t, func(t *testing.T, size int) {
		path := filepath.Join(testenv.TempDir(t), "journal.bolt")
		j := openTestJournal(t, path)
		if err := errors.Join(<-j.Apply(Raise("a", 7)), j.Close()); err != nil {
			t.Fatal(err)
		}
		repage(t, path, size)
		j = openTestJournal(t, path)
		if err := errors.Join(<-j.Apply(Raise("b", 8)), j.Close()); err != nil {
			t.Fatal(err)
		}
		if j, err := ReadJournal(path); err != nil || j.Uint64("a") != 7 || j.Uint64("b") != 8 {
			t.Errorf("the journal lost a key: %v", err)
		}
	})
}

package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ringcore/ringcore/internal/platform/tuning"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
)

const largeRecords = tuning.LargeBytes / 1000 * 9 / 8

func numberedKey(i int) string { return fmt.Sprintf("k%05d", i) }

// largeStore is a closed store whose file is not checked in full, and has been updated in place.
func largeStore(t *testing.T, d *Disk) (st *diskStore, model modelStore) {
	t.Helper()
	testenv.SlowUnderRace(t)
	st, model = createStore(t, d).(*diskStore), modelStore{}
	updateEvery(t, st, model, 1, 1)
	updateEvery(t, st, model, 50, 2)
	if err := errors.Join(st.Close(), d.trim(), d.log.RemoveSpares()); err != nil {
		t.Fatal(err)
	}
	return st, model
}

// updateEvery writes every nth key of a largeStore in place.
func updateEvery(t *testing.T, st *diskStore, model modelStore, n int, time uint64) {
	t.Helper()
	var writes []Write
	value := fmt.Sprint(time, strings.Repeat("v", 1000))
	for i := 0; i < largeRecords; i += n {
		w := write(numberedKey(i), value, time)
		writes, model[numberedKey(i)] = append(writes, w), w.Record
	}
	if err := errors.Join(appendSync(st, writes...), updateNow(st)); err != nil {
		t.Fatal(err)
	}
}

func (m modelStore) mustMatch(t *testing.T, st Store) {
	t.Helper()
	found, err := st.(*diskStore).disk.Verify(testName)
	if err := errors.Join(found, err, m.miscounts(st)); err != nil {
		t.Fatal(err)
	}
	for key, want := range m {
		holds(t, st, key, string(want.Value))
	}
}

// The layout of a bbolt page, as far as the tests damage it.
const (
	branchPage, leafPage = 1, 2 // flags
	overflowAt           = 12
	firstChildAt         = 24
)

// pagesWith returns the pages in content that have some flags and contain key. Some may be free ones.
func pagesWith(t *testing.T, content []byte, flags uint16, key string) (pages [][]byte) {
	t.Helper()
	size, ne := int(bolt.PageSize), binary.NativeEndian
	for at := 2 * size; at < len(content); at += size {
		if page := content[at:]; ne.Uint64(page) == uint64(at/size) && ne.Uint16(page[8:]) == flags {
			if page = page[:size*int(1+ne.Uint32(page[overflowAt:]))]; bytes.Contains(page, []byte(key)) {
				pages = append(pages, page)
			}
		}
	}
	if pages == nil {
		t.Fatalf("no page with flags %d holds %q", flags, key)
	}
	return pages
}

// Neither our check nor bbolt reads the records of a large file: either would stumble over these leaves.
func TestLargeFileOpensUnread(t *testing.T) {
	testenv.Long(t)
	origin, _ := largeStore(t, openDisk(t, testenv.TempDir(t), Options{}))
	content := storagetest.ReadFile(t, origin.path())
	for _, thousands := range []string{"k03", "k04"} {
		for _, leaf := range pagesWith(t, content, leafPage, thousands) {
			clear(leaf)
		}
	}
	st, err := openCopy(t, origin, content)
	if err != nil {
		t.Fatal(err)
	}
	holds(t, st, numberedKey(1), "1"+strings.Repeat("v", 1000))
	_, _, got := st.Get([]byte(numberedKey(largeRecords - 1)))
	scrubbed, _ := st.(*diskStore).disk.Verify(testName)
	for what, err := range map[string]error{"get": got, "scrub": scrubbed, "scan": st.Ascend(nil, func([]byte, vnodes.Record) bool { return true })} {
		if !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", what, err)
		}
	}
}

// bbolt would follow a cycle until the stack overflows, and free the pages that a leaf wrongly claims.
func TestUpdateChecksItsPath(t *testing.T) {
	testenv.Long(t)
	origin, _ := largeStore(t, openDisk(t, testenv.TempDir(t), Options{}))
	for name, damage := range map[string]func(content []byte){
		"cycle": func(content []byte) {
			for _, branch := range pagesWith(t, content, branchPage, numberedKey(0)) {
				copy(branch[firstChildAt:], branch[:8])
			}
		},
		"overflow": func(content []byte) {
			for _, leaf := range pagesWith(t, content, leafPage, numberedKey(10)) {
				leaf[overflowAt]++
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			content := storagetest.ReadFile(t, origin.path())
			damage(content)
			st, err := openCopy(t, origin, content)
			if err != nil {
				t.Fatal(err)
			}
			put(t, st, numberedKey(10), "new", 3)
			if err := updateNow(st.(*diskStore)); !errors.Is(err, ErrCorrupt) {
				t.Errorf("the update: %v", err)
			}
		})
	}
}

// The pages that each opening forgets are reclaimed by compaction.
func TestLargeFileIsReopened(t *testing.T) {
	testenv.Long(t)
	d := openDisk(t, testenv.TempDir(t), Options{})
	origin, model := largeStore(t, d)
	first := fileSize(origin.path())
	for round := range uint64(30) {
		st := openStore(t, d).(*diskStore)
		updateEvery(t, st, model, 50, 3+round)
		if round%10 == 9 {
			model.mustMatch(t, st)
		}
		if err := errors.Join(st.flush(), st.Close()); err != nil { // the flush compacts if that is due
			t.Fatal(err)
		}
		if size := fileSize(origin.path()); size > 3*first/2 {
			t.Fatalf("round %d: the file has grown from %d to %d bytes", round, first, size)
		}
	}
}

// bbolt would take a damaged list at its word, and overwrite records.
func TestDamagedFreeListIsReplaced(t *testing.T) {
	testenv.Long(t)
	d := openDisk(t, testenv.TempDir(t), Options{})
	origin, model := largeStore(t, d)
	st := openStore(t, d).(*diskStore)
	if err := errors.Join(rewriteNow(st, 0), st.Close()); err != nil {
		t.Fatal(err)
	}
	for name, at := range map[string]int64{"id": 0, "flags": 8, "count": 10, "overflow": 12} {
		t.Run(name, func(t *testing.T) {
			content := storagetest.ReadFile(t, origin.path())
			content[2*bolt.PageSize+at] ^= 1 // a rewritten file has the list in page 2
			st, err := openCopy(t, origin, content)
			if err != nil {
				t.Fatal(err)
			}
			updateEvery(t, st.(*diskStore), model, 7, 3)
			model.mustMatch(t, st)
		})
	}
}

// The power fails, or the disk is full, at each step of an opening.
func TestLargeFileSurvivesItsOpening(t *testing.T) {
	testenv.Long(t)
	origin, model := largeStore(t, openDisk(t, testenv.TempDir(t), Options{}))
	content := storagetest.ReadFile(t, origin.path())
	for _, fault := range []error{errCrashed, syscall.ENOSPC} {
		for failAt, hit := 1, true; hit; failAt++ {
			dir := testenv.TempDir(t)
			path, sim := filepath.Join(dir, "p.bolt"), newSimDisk(dir)
			if err := os.WriteFile(path, content, 0o600); err != nil {
				t.Fatal(err)
			}
			hit = false
			sim.setHook(func(step int, _ string) error {
				if step != failAt {
					return nil
				}
				hit = true
				return fault
			})
			f, err := bolt.OpenStore(sim, path)
			if err == nil {
				err = f.Close()
			}
			if err != nil && !errors.Is(err, errCrashed) || !hit && failAt < 4 {
				t.Fatalf("%v at step %d, reached %v: %v", fault, failAt, hit, err)
			}
			sim.image(t, dir, failAt%2*512, false)
			st, err := openCopy(t, origin, storagetest.ReadFile(t, path))
			if err != nil {
				t.Fatalf("after %v at step %d: %v", fault, failAt, err)
			}
			model.mustMatch(t, st)
			if err := errors.Join(st.(*diskStore).disk.Close(), os.RemoveAll(dir), os.Remove(st.(*diskStore).path())); err != nil {
				t.Fatal(err)
			}
		}
	}
}

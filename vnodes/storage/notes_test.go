package storage

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
)

// noteKeeper keeps a Disk's notes, as a journal does.
type noteKeeper struct {
	mu      sync.Mutex
	notes   map[string][]byte
	commits int
	refusal error
}

// open opens dir with a copy of the notes, and returns that copy: an earlier Disk may still run.
func (b *noteKeeper) open(t *testing.T, dir string, opts Options) (*Disk, *noteKeeper) {
	t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	own := &noteKeeper{notes: make(map[string][]byte)}
	maps.Copy(own.notes, b.notes)
	opts.SegmentBytes = 4 << 10
	opts.Notes = maps.Clone(b.notes)
	opts.Note = own.store
	return openDisk(t, dir, opts), own
}

func (b *noteKeeper) store(changes map[string][]byte) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.refusal != nil {
		return b.refusal
	}
	b.commits++
	maps.Copy(b.notes, changes)
	maps.DeleteFunc(b.notes, func(_ string, note []byte) bool { return note == nil })
	return nil
}

func (b *noteKeeper) refuse(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.refusal = err
}

// turnLog fills some segments through another store, and trims what it can.
func turnLog(t *testing.T, d *Disk) {
	t.Helper()
	other := createNamed(t, d, "other/p0000.bolt")
	for range 10 {
		put(t, other, "c", strings.Repeat("v", 2<<10), 1)
	}
	must(t, d.Flush(), d.trim(), other.Drop())
}

func wantBlocked(t *testing.T, d *Disk, words string) {
	t.Helper()
	_, err := d.Open(testID, testName)
	if !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), words) || d.Corrupt()[testName] == nil {
		t.Fatalf("%v, want damage with %q", err, words)
	}
}

var acceptAll = Options{Incomplete: func(string, Identity, error) error { return nil }}

// The log is kept for a missing file only if it has unflushed entries of it, also if the note says only that there is a file.
func TestMissingFileReturns(t *testing.T) {
	for _, variant := range []string{"unflushed", "flushed", "empty note"} {
		d, book := new(noteKeeper).open(t, testenv.TempDir(t), Options{})
		put(t, createStore(t, d), "a", "v", 1)
		if variant == "flushed" {
			must(t, d.Close())
		}
		dir := killedCopy(t, d.dir)
		if variant == "empty note" {
			book = &noteKeeper{notes: map[string][]byte{testName: nil}}
		}
		path, volume := filepath.Join(dir, testName), filepath.Join(testenv.TempDir(t), "file")
		must(t, os.Rename(path, volume))
		d, book = book.open(t, dir, Options{})
		wantBlocked(t, d, "gone")
		if names, err := d.List(); err != nil || !slices.Contains(names, testName) {
			t.Errorf("%s: the list is %q, %v", variant, names, err)
		}
		turnLog(t, d)
		kept := d.log.Start().Segment() == 1
		said := strings.Contains(d.Corrupt()[testName].Error(), "log is kept")
		if want := variant != "flushed"; kept != want || said != want {
			t.Errorf("%s: the log is kept: %v, and the error says so: %v", variant, kept, said)
		}
		must(t, d.Close(), os.Rename(volume, path))
		d, _ = book.open(t, dir, Options{})
		holds(t, openStore(t, d), "a", "v")
	}
}

// An older copy of a file is refused, unless the log still has all that it lacks.
func TestOldFile(t *testing.T) {
	for _, trimmed := range []bool{false, true} {
		d, book := new(noteKeeper).open(t, testenv.TempDir(t), Options{})
		st := createStore(t, d)
		path := filepath.Join(d.dir, testName)
		old := storagetest.ReadFile(t, path)
		put(t, st, "a", "v", 1)
		must(t, st.Close())
		if trimmed {
			turnLog(t, d)
		} else {
			must(t, d.Close())
		}
		dir := killedCopy(t, d.dir)
		must(t, os.WriteFile(filepath.Join(dir, testName), old, 0o600))
		d, _ = book.open(t, dir, Options{})
		if trimmed {
			wantBlocked(t, d, "older copy")
		} else {
			holds(t, openStore(t, d), "a", "v")
		}
	}
}

// A store that was dropped, renamed, replaced or quarantined is not missed, and its former file is refused.
func TestNotesFollowFiles(t *testing.T) {
	d, book := new(noteKeeper).open(t, testenv.TempDir(t), Options{})
	first := createStore(t, d)
	former := storagetest.ReadFile(t, filepath.Join(d.dir, testName))
	filled, err := d.Fill(testID, "kv/filled.bolt")
	must(t, err)
	put(t, filled, "a", "v", 1)
	filled, err = FinishFill(filled)
	must(t, err, d.Rename(filled, "kv/renamed.bolt"), Replace(first, filled), createNamed(t, d, "kv/dropped.bolt").Drop())
	must(t, createNamed(t, d, "kv/removed.bolt").Close(), d.Remove("kv/removed.bolt"))
	createNamed(t, d, "kv/damaged.bolt")
	_, err = d.Quarantine("kv/damaged.bolt")
	must(t, err)

	again, _ := book.open(t, killedCopy(t, d.dir), Options{})
	if blocked := again.Corrupt(); len(blocked) > 0 {
		t.Fatal(blocked)
	}
	holds(t, openStore(t, again), "a", "v")
	dir := killedCopy(t, d.dir)
	must(t, os.WriteFile(filepath.Join(dir, testName), former, 0o600))
	again, _ = book.open(t, dir, Options{})
	wantBlocked(t, again, "older copy")
}

// Writes and flushes cost no commit of the notes. A trim costs one, and waits for it.
func TestLogIsTrimmedOnlyAfterTheNotes(t *testing.T) {
	d, book := new(noteKeeper).open(t, testenv.TempDir(t), Options{})
	st := createStore(t, d)
	for range 10 {
		put(t, st, "a", strings.Repeat("v", 2<<10), 1)
		must(t, d.Flush())
	}
	book.refuse(syscall.ENOSPC)
	if err := d.trim(); !errors.Is(err, syscall.ENOSPC) || d.log.Start().Segment() != 1 {
		t.Errorf("%v, and the log starts at %v", err, d.log.Start())
	}
	book.refuse(nil)
	must(t, d.trim(), d.trim())
	if book.commits != 2 || d.log.Start().Segment() == 1 {
		t.Errorf("%d commits, and the log starts at %v", book.commits, d.log.Start())
	}
}

// With its loss accepted, a store has exactly the writes before the lost one. What it takes then outlasts a crash, and
// later starts find no damage.
func TestAcceptedLoss(t *testing.T) {
	const writes = 40
	for name, harm := range map[string]func(t *testing.T, dir string) (least, most int){
		"a segment is missing": func(t *testing.T, dir string) (int, int) {
			must(t, os.Remove(segmentPath(dir, 3)))
			return 10, 20
		},
		"an entry is damaged": func(t *testing.T, dir string) (int, int) {
			b := storagetest.ReadFile(t, segmentPath(dir, 1))
			must(t, os.WriteFile(segmentPath(dir, 1), []byte(strings.Replace(string(b), "key03", "kez03", 1)), 0o600))
			return 3, 3
		},
		"the log is gone": func(t *testing.T, dir string) (int, int) {
			must(t, os.RemoveAll(filepath.Join(dir, logDir)))
			return 0, 0
		},
		"the file is ahead of the log": func(t *testing.T, dir string) (int, int) {
			d := openDisk(t, killedCopy(t, dir), Options{SegmentBytes: 4 << 10})
			turnLog(t, d)
			put(t, openStore(t, d), "key00", "again", 2)
			must(t, d.Close(), os.Rename(filepath.Join(d.dir, testName), filepath.Join(dir, testName)))
			return writes, writes
		},
	} {
		t.Run(name, func(t *testing.T) {
			d, book := new(noteKeeper).open(t, testenv.TempDir(t), Options{})
			st := createStore(t, d)
			for i := range writes {
				put(t, st, fmt.Sprintf("key%02d", i), strings.Repeat("v", 400), 1)
			}
			dir := killedCopy(t, d.dir)
			least, most := harm(t, dir)
			refusing, _ := book.open(t, killedCopy(t, dir), Options{})
			wantBlocked(t, refusing, "log")

			d, book = book.open(t, dir, acceptAll)
			st = openStore(t, d)
			kept := len(collect(t, st, nil))
			if kept < least || kept > most || !slices.Equal(d.AcceptedLosses(), []string{testName}) {
				t.Fatalf("%d records are kept, and %q are accepted", kept, d.AcceptedLosses())
			}
			for i := range kept {
				if _, found, err := st.Get(fmt.Appendf(nil, "key%02d", i)); !found {
					t.Fatalf("write %d is missing, and a later one is there: %v", i, err)
				}
			}
			put(t, st, "new", "v", 3)
			d, _ = book.open(t, killedCopy(t, dir), Options{})
			st = openStore(t, d)
			holds(t, st, "new", "v")
			if n := len(collect(t, st, nil)); n != kept+1 {
				t.Errorf("%d records after the next start, and %d before", n, kept+1)
			}
		})
	}
}

// An older copy is written over the log's file, and further entries follow, with or without a check in between.
func TestOverwrittenLogIsNoticed(t *testing.T) {
	for _, later := range []int{0, 1, 600, 2500} { // the last fills the segment
		d := openDisk(t, testenv.TempDir(t), Options{SegmentBytes: 1 << 20})
		st := createStore(t, d)
		put(t, st, "a", "v", 1)
		old := storagetest.ReadFile(t, segmentPath(d.dir, 1))
		for range 10 {
			put(t, st, "b", strings.Repeat("v", 1000), 1)
			must(t, d.log.CheckSegment())
		}
		must(t, os.WriteFile(segmentPath(d.dir, 1), old, 0o600))
		for range later {
			put(t, st, "c", strings.Repeat("v", 500), 1)
		}
		must(t, d.CheckLog())
		if d.log.Start().Segment() == 1 {
			t.Errorf("after %d more entries, the segment is still in use", later)
		}
		holds(t, recovered(t, d.dir), "b", strings.Repeat("v", 1000))
	}
}

package bolt

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/bbolt"
	"pgregory.net/rapid"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// append makes changes in f and in m, some at a time. It returns the number of its reads.
func (m model) append(f *File, changes model, each int) (reads int, err error) {
	out, err := vfs.OS{}.Open(f.file.Name())
	if err != nil {
		return 0, err
	}
	defer out.Close()
	var all []Change
	for _, key := range slices.Sorted(maps.Keys(changes)) {
		all = append(all, Change{[]byte(key), stored(key, changes[key])})
	}
	a := &Appender{Hurried: func() bool { return false }, Count: func(c Change, old []byte) error {
		key := string(c.Key)
		if value, had := m[key]; had != (old != nil) || had && !bytes.Equal(old, stored(key, value)) {
			return Corrupt("%s replaces the wrong record", record.ShortKey(c.Key))
		}
		m[key] = changes[key]
		return nil
	}}
	counted := &countedReader{ReaderAt: f.file}
	err = f.Append(out, a, func(*Reader) (map[string][]byte, error) {
		a.pages.file = counted
		for some := range slices.Chunk(all, each) {
			if err := a.Put(some); err != nil {
				return nil, err
			}
		}
		return map[string][]byte{StateKey: m.state()}, nil
	})
	return counted.reads, err
}

// differs compares f with m, through our readers and through bbolt's.
func (m model) differs(f *File) error {
	if got, err := walk(f); err != nil || !maps.Equal(got, m) {
		return fmt.Errorf("%d records, not %d, or others: %w", len(got), len(m), err)
	}
	for key, want := range m {
		got, found, err := get(f, key)
		_, foundNext, nextErr := get(f, key+"+")
		if err := errors.Join(err, nextErr); err != nil || !found || foundNext || got != want {
			return fmt.Errorf("a lookup at %.20q is wrong: %w", key, err)
		}
	}
	return f.db.View(func(tx *bbolt.Tx) (failed error) {
		for err := range tx.Check() {
			if !strings.Contains(err.Error(), "unreachable unfreed") { // the pages that were replaced
				failed = err
			}
		}
		records := tx.Bucket([]byte(Records))
		for key, value := range m {
			if len(key) < KeySegment && !bytes.Equal(records.Get([]byte(key)), stored(key, value)) {
				return fmt.Errorf("bbolt misses %.20q", key)
			}
		}
		return failed
	})
}

func drawRecords(rt *rapid.T) model {
	size := rapid.SampledFrom([]int{0, 100, 1000, 5000, 50_000}).Draw(rt, "size")
	width := rapid.SampledFrom([]int{4, 4, 300, 300, 3000, KeySegment - 2}).Draw(rt, "width")
	n := min(rapid.SampledFrom([]int{1, 2, 5, 50, 700}).Draw(rt, "records"), 100_000/(size+width))
	first, step := rapid.IntRange(0, 999).Draw(rt, "first"), rapid.IntRange(1, 50).Draw(rt, "step")
	prefix := rapid.SampledFrom([]string{"a", "b", "b", "c"}).Draw(rt, "prefix")
	m := model{}
	for i := range n {
		m[fmt.Sprintf("%s%-*d", prefix, width, (first+i*step)%1000)] = strings.Repeat("v", (first+i)*7919%(size+1))
	}
	return m
}

// Appends and bbolt's own updates alternate on one file, as they do across a rollback.
func TestAppendLikeModel(t *testing.T) {
	testenv.Long(t)
	testenv.SlowUnderRace(t)
	rapid.Check(t, func(rt *rapid.T) {
		m := model{}
		if rapid.Bool().Draw(rt, "filled") {
			m = drawRecords(rt)
			m[string(storagetest.DrawKey(rt))] = "perhaps nested"
		}
		path := m.write(t, rapid.SampledFrom([]int64{4 << 10, 4 << 10, 16 << 10, 64 << 10}).Draw(rt, "page size"))
		defer os.Remove(path)
		f := openStore(t, path)
		for range 4 {
			before, changes := maps.Clone(m), drawRecords(rt)
			var err error
			if rapid.IntRange(0, 3).Draw(rt, "way") == 3 {
				err = m.update(f, changes)
			} else {
				_, err = m.append(f, changes, len(changes)/rapid.IntRange(1, 3).Draw(rt, "parts")+1)
				if got, err := walk(f); err != nil || !maps.Equal(got, before) {
					rt.Fatalf("the open version has changed: %v", err)
				}
			}
			content := readFile(t, path)
			if err := errors.Join(err, f.Close(), Check(bytes.NewReader(content), int64(len(content)), func() {})); err != nil {
				rt.Fatal(err)
			}
			f = openStore(t, path)
			if err := m.differs(f); err != nil {
				rt.Fatal(err)
			}
		}
		_ = f.Close()
	})
}

// someOf draws changes of n records among the first few numbered ones.
func someOf(draw *rand.Rand, n, among int, value string) model {
	m := model{}
	for len(m) < n {
		m[numberedKey(draw.IntN(among))] = value
	}
	return m
}

// An append reads each changed leaf once, and its branches together.
func TestAppendReadsOncePerRecord(t *testing.T) {
	testenv.Long(t)
	const records, changed = 20_000, 100
	value, draw := strings.Repeat("v", 1000), rand.New(rand.NewPCG(1, 1))
	m := numbered(0, records, value)
	path := m.write(t, 4<<10)
	for round := range 10 {
		f := openStore(t, path)
		reads, err := m.append(f, someOf(draw, changed, records, value), changed)
		if err := errors.Join(err, f.Close()); err != nil || reads > changed*11/10 {
			t.Fatalf("round %d: %d reads for %d records; %v", round, reads, changed, err)
		}
	}
}

// The check of a file whose pages bbolt has shuffled takes about the reads of a new one.
func TestCheckReadsInFileOrder(t *testing.T) {
	testenv.Long(t)
	const records = 6000
	value, draw := strings.Repeat("v", 1000), rand.New(rand.NewPCG(1, 1))
	m := numbered(0, records, value)
	path := m.write(t, 4<<10)
	reads := func() int {
		content := readFile(t, path)
		file := &countedReader{ReaderAt: bytes.NewReader(content)}
		if err := Check(file, int64(len(content)), func() {}); err != nil {
			t.Fatal(err)
		}
		return file.reads
	}
	compact, f := reads(), openStore(t, path)
	for range 30 {
		if err := m.update(f, someOf(draw, 100, records, value)); err != nil {
			t.Fatal(err)
		}
	}
	if aged := reads(); aged > 2*compact {
		t.Errorf("%d reads, and %d when it was new", aged, compact)
	}
}

// Whichever byte of the pages on its path is damaged, an append commits nothing, or leaves no wrong answer.
func TestAppendMeetsDamage(t *testing.T) {
	testenv.Long(t)
	testenv.SlowUnderRace(t)
	origin := numbered(0, 18, strings.Repeat("v", 1000))
	path, key := origin.write(t, 4<<10), numberedKey(7)
	content := readFile(t, path)
	p, way := pagesOf(t, content), new(treePath)
	if _, _, err := p.seek(way, p.records, []byte(key)); err != nil {
		t.Fatal(err)
	}
	for _, id := range []uint64{p.records.id, way.leaf.id} {
		for offset := range 150 {
			if err := os.WriteFile(path, content, 0o600); err != nil {
				t.Fatal(err)
			}
			f, m, at := openStore(t, path), maps.Clone(origin), int(id)<<12+offset
			overwrite(t, path, at, []byte{content[at] ^ 1})
			_, err := m.append(f, model{key: "new"}, 1)
			_ = f.Close()
			if err != nil {
				if !errors.Is(err, record.ErrCorrupt) || !bytes.Equal(readFile(t, path)[:8<<10], content[:8<<10]) {
					t.Fatalf("byte %d of page %d: committed, or another error: %v", offset, id, err)
				}
				continue
			}
			if f, err = OpenUnchecked(path); err != nil {
				t.Fatal(err)
			}
			for key, want := range m {
				if got, _, err := get(f, key); got != want && !errors.Is(err, record.ErrCorrupt) {
					t.Errorf("byte %d of page %d: %s is %.10q, %v", offset, id, key, got, err)
				}
			}
			_ = f.Close()
		}
	}
}

// After an append, lookups find the branches indexed that were before, and the new records.
func TestIndexOutlastsAppend(t *testing.T) {
	testenv.Long(t)
	key := func(i int) string { return fmt.Sprintf("%-300d", i) } // makes a tree of four levels
	m := model{}
	for i := range 3000 {
		m[key(i)] = "old"
	}
	path := m.write(t, 4<<10)
	f := openStore(t, path)
	ample := f.index.Room.Load()
	if err := m.differs(f); err != nil {
		t.Fatal(err)
	}
	indexed := ample - f.index.Room.Load()
	var old Branches
	_ = f.View(func(r *Reader) error { old = r.Branches(); return nil })
	_, err := m.append(f, model{key(0): "new", key(1500): "new", key(999): "new"}, 3)
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
	f = openStore(t, path)
	_ = f.View(func(r *Reader) error { r.Inherit(old); return nil })
	if inherited := ample - f.index.Room.Load(); inherited < indexed || old.height < 2 {
		t.Errorf("%d bytes of %d were inherited, in %d levels", inherited, indexed, old.height)
	}
	if err := errors.Join(m.differs(f), f.Close()); err != nil || f.index.Room.Load() != ample {
		t.Errorf("%d bytes of room are lost; %v", ample-f.index.Room.Load(), err)
	}
}

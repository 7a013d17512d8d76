package bolt

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// Lookups seldom need the mapping, whatever the keys have in common.
func TestLookupsAvoidTheMapping(t *testing.T) {
	testenv.Long(t)
	testenv.SlowUnderRace(t)
	long := strings.Repeat("-", 150) // makes the trees deep
	for name, key := range map[string]func(i int) string{
		"short":         func(i int) string { return fmt.Sprint(i) },
		"common prefix": func(i int) string { return fmt.Sprint(long, i) },
		"common middle": func(i int) string { return fmt.Sprint(i%7, long, i) },
		"extreme bytes": func(i int) string { return strings.NewReplacer("0", "\x00", "1", "\xff").Replace(fmt.Sprintf("%b", i)) },
	} {
		t.Run(name, func(t *testing.T) {
			const keys = 3000
			draw := rand.New(rand.NewPCG(1, 2))
			some := func() model {
				m := model{}
				for i := range keys / 2 {
					size := 100
					if i%100 == 0 {
						size = draw.IntN(2 * longPage)
					}
					m[key(draw.IntN(keys))] = strings.Repeat("v", size)
				}
				return m
			}
			check := func(step string, f *File, m model) {
				undecided, buf := 0, new(pageBuffer)
				for i := range keys {
					if got, _, err := get(f, key(i)); err != nil || got != m[key(i)] {
						t.Fatalf("%s, key %d: %.20q, %v", step, i, got, err)
					}
					if f.View(func(r *Reader) error { _, err := r.points.find([]byte(key(i)), buf, true); return err }) != nil {
						undecided++
					}
				}
				if undecided > keys/5 {
					t.Errorf("%s: %d of %d lookups need the mapping", step, undecided, keys)
				}
			}
			m := some()
			f := openStore(t, m.write(t, PageSize))
			check("written", f, m)
			if err := m.update(f, some()); err != nil {
				t.Fatal(err)
			}
			check("updated", f, m)
		})
	}
}

// Once a lookup has passed the file's last key, further ones beyond it read nothing. That ends with an update.
func TestLookupsBeyondTheLastKey(t *testing.T) {
	value := strings.Repeat("v", 100)
	m := numbered(0, 2000, value)
	f := openStore(t, m.write(t, PageSize))
	for range 2 {
		if _, ok, err := get(f, numberedKey(len(m))); ok || err != nil {
			t.Fatalf("a key beyond the last of %d: %v, %v", len(m), ok, err)
		}
		err := f.View(func(r *Reader) error {
			_, err := r.points.find([]byte(numberedKey(len(m)+1)), nil, true) // it needs no buffer
			return err
		})
		if err := errors.Join(err, m.update(f, numbered(len(m), 2000, value))); err != nil {
			t.Fatal(err)
		}
		for _, i := range []int{0, len(m) - 2000, len(m) - 1} {
			if got, _, err := get(f, numberedKey(i)); got != value || err != nil {
				t.Errorf("key %d of %d: %q, %v", i, len(m), got, err)
			}
		}
	}
}

// A buffer spares the second read of a leaf, and serves no page of another file.
func TestLookupsShareALeaf(t *testing.T) {
	buf := new(pageBuffer)
	for _, letter := range []string{"a", "b"} {
		value := strings.Repeat(letter, 100)
		path := numbered(0, 2000, value).write(t, PageSize)
		err := openStore(t, path).View(func(r *Reader) error {
			for _, i := range []int{1, 1000, 2} {
				stored, err := r.points.find([]byte(numberedKey(i)), buf, true)
				if err != nil || !strings.HasSuffix(string(stored), value) {
					return fmt.Errorf("key %d is %q: %w", i, stored, err)
				}
				overwrite(t, path, int(buf[0].node.id)*int(PageSize), make([]byte, PageSize))
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	}
}

// During an update, lookups keep their index and stay away from the mapping, where they could not be declined.
func TestLookupsDuringAnUpdate(t *testing.T) {
	value := strings.Repeat("v", 100)
	f := openStore(t, numbered(0, 2000, value).write(t, PageSize))
	room := f.index.Room.Load()
	for round := range 3 { // later ones reuse the pages that earlier ones have freed
		err := f.Update(func(tx *Tx) error {
			return errors.Join(tx.SetValue(Meta, TreeKey, make([]byte, 8<<10)), f.Lookup(func(r *Reader) error {
				stored, err := r.points.find([]byte(numberedKey(500*round)), new(pageBuffer), true)
				if !strings.HasSuffix(string(stored), value) {
					t.Errorf("round %d: %q", round, stored)
				}
				return err
			}))
		})
		if err != nil || f.index.Room.Load() != room {
			t.Errorf("round %d: %v; the index keeps %d bytes", round, err, room-f.index.Room.Load())
		}
	}
}

// Once the branches are indexed a lookup reads its leaf alone, also for the leaf's first key.
func TestALookupReadsOnePage(t *testing.T) {
	const keys = 300
	f := openStore(t, numbered(0, keys, strings.Repeat("v", 1000)).write(t, PageSize))
	pages := 0
	for range 2 {
		pages = 0
		for i := range keys {
			buf := new(pageBuffer)
			if err := f.View(func(r *Reader) error { _, err := r.points.find([]byte(numberedKey(i)), buf, true); return err }); err != nil {
				t.Fatal(err)
			}
			for _, page := range buf {
				if page.version != 0 {
					pages++
				}
			}
		}
	}
	if pages > keys*21/20 {
		t.Errorf("%d lookups have read %d pages", keys, pages)
	}
}

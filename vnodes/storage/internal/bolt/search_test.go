package bolt

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
)

// A bit is flipped in the file of a store that is open and has been read from: in
// branch pages, in pages' heads, anywhere. Nothing is said not to be there, nothing
// has another value, no walk leaves anything out.
func TestFlippedWhileOpen(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	m := model{}
	for i := range 6000 {
		m[numberedKey(i*3)] = strings.Repeat(fmt.Sprint(i), 1+i%40)
	}
	path := m.write(t, PageSize)
	f, content := openStore(t, path), readFile(t, path)
	if got, err := walk(f); err != nil || len(got) != len(m) {
		t.Fatalf("%d records: %v", len(got), err)
	}
	flips := 30
	if testenv.Soaking() {
		flips = 150
	}
	page := int(PageSize)
	var branches []int
	for at := 2 * page; at < len(content); at += page {
		if binary.NativeEndian.Uint16(content[at+8:]) == branchFlag {
			branches = append(branches, at)
		}
	}
	if len(branches) < 2 {
		t.Fatalf("%d branch pages", len(branches))
	}
	var draw *rand.Rand
	places := map[string]func() int{
		"a branch": func() int { return branches[draw.IntN(len(branches))] + draw.IntN(page) },
		"a head":   func() int { return (2+draw.IntN(len(content)/page-2))*page + draw.IntN(pageHeader+ElementSize) },
		"anywhere": func() int { return draw.IntN(len(content)) },
	}
	for name, place := range places {
		draw = rand.New(rand.NewPCG(3, 4))
		noticed := 0
		for range flips {
			at, bit := place(), byte(1)<<draw.IntN(8)
			what := fmt.Sprintf("%s: bit %#x of byte %d (page %d+%d)", name, bit, at, at/page, at%page)
			overwrite(t, path, at, []byte{content[at] ^ bit})
			if got, err := walk(f); errors.Is(err, record.ErrCorrupt) {
				noticed++
			} else if err != nil || !maps.Equal(got, m) {
				t.Errorf("%s: a walk shows %d of %d records, or others; %v", what, len(got), len(m), err)
			}
			f.shared.points.root.below.Store(nil) // the lookups read the branches again
			f.shared.points.version = lastVersion.Add(1)
			for key, want := range m {
				if got, _, err := get(f, key); err == nil && got != want || err != nil && !errors.Is(err, record.ErrCorrupt) {
					t.Errorf("%s: %s is %.20q; %v", what, key, got, err)
				}
			}
			overwrite(t, path, at, content[at:at+1])
			if t.Failed() {
				return
			}
		}
		if noticed < flips*2/15 {
			t.Errorf("%s: only %d of %d flips mattered", name, noticed, flips)
		}
	}
}

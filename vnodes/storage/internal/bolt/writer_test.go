package bolt

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
)

// mustHold opens the file with bbolt, has that and Check check it, and compares what is in it.
func mustHold(t *testing.T, path string, want model) {
	t.Helper()
	f, err := Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	err = f.View(func(r *Reader) error {
		for err := range r.tx.Check() {
			t.Error(err)
		}
		state, err := r.Value(Meta, StateKey)
		if !bytes.Equal(state, want.state()) {
			t.Errorf("the other bucket has %q", state)
		}
		return err
	})
	got, walkErr := walk(f)
	if err := errors.Join(err, walkErr); err != nil || !maps.Equal(got, want) {
		t.Fatalf("%d records, not %d, or others: %v", len(got), len(want), err)
	}
}

// bbolt reads what is written, finds nothing wrong, and goes on updating it.
func TestWriter(t *testing.T) {
	testenv.Long(t)
	testenv.SlowUnderRace(t)
	rapid.Check(t, func(rt *rapid.T) {
		m, changes := model{}, model{}
		n := rapid.SampledFrom([]int{0, 1, 2, 3, 50, 500, 5000}).Draw(rt, "records")
		size := rapid.SampledFrom([]int{0, 1, 100, 1000, 5000, 100_000}).Draw(rt, "size")
		if n*size > 10<<20 {
			n = 50
		}
		width := rapid.SampledFrom([]int{1, 8, 300}).Draw(rt, "width")
		for i := range n {
			m[fmt.Sprintf("%0*d", width, i*i%9973)] = strings.Repeat("v", (i*7919)%(size+1))
		}
		for i := range rapid.IntRange(0, 4).Draw(rt, "long keys") {
			m[string(storagetest.DrawKey(rt))] = strings.Repeat("w", i*1000)
		}
		path := m.write(t, rapid.SampledFrom([]int64{4 << 10, 16 << 10, 64 << 10}).Draw(rt, "page size"))
		defer func() { _ = os.Remove(path) }()
		mustHold(t, path, m)

		for i := range 100 {
			changes[fmt.Sprintf("%0*d", width, i*37)] = "updated"
		}
		f, err := Open(path)
		if err != nil {
			rt.Fatal(err)
		}
		if err := errors.Join(m.update(f, changes), f.Close()); err != nil {
			rt.Fatal(err)
		}
		mustHold(t, path, m)
	})
}

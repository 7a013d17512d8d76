package env

import (
	"context"
	"testing"

	"github.com/ringcore/ringcore/metadata/ring"
)

// fixedRings has fetched all that anybody asks for.
type fixedRings struct {
	Rings
	r *ring.Ring
}

func (f *fixedRings) Ring() *ring.Ring                                     { return f.r }
func (f *fixedRings) Fetch(context.Context, ring.Epoch, ring.NodeID) error { return nil }

// A host that waits for a ring must not be told that it has one of another size: it would ask again at once.
func TestRingsKeepTheirSize(t *testing.T) {
	all := &fixedRings{r: ring.New(8, 1, "a")}
	sized := &sizedRings{Rings: all}
	sized.last.Store(all.r)
	if all.r = all.r.WithEpoch(2); sized.Ring() != all.r {
		t.Error("a ring of the same size is not passed on")
	}
	all.r = ring.New(16, 1, "a").WithEpoch(4)
	if r := sized.Ring(); r.Epoch != 2 || sized.Fetch(t.Context(), 2, "") != nil || sized.Fetch(t.Context(), 3, "") == nil {
		t.Errorf("epoch %d; fetching epoch 3: %v", r.Epoch, sized.Fetch(t.Context(), 3, ""))
	}
}

package cluster

import (
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

func TestQuorumTable(t *testing.T) {
	if wire.MaxQuorum != ring.MaxReplicas {
		t.Errorf("a quorum may be %d of %d replicas", wire.MaxQuorum, ring.MaxReplicas)
	}
	const all, most = wire.QuorumAll, wire.QuorumMajority
	for _, x := range []struct {
		q                     wire.Quorum
		k                     int
		plain, primary, cover int
	}{
		{0, 1, 1, 0, 1},
		{0, 2, 2, 0, 1},
		{0, 3, 2, 0, 2},
		{0, 4, 3, 0, 2},
		{0, 5, 3, 0, 3},
		{0, 7, 4, 0, 4},
		{most, 1, 1, 1, 1},
		{most, 2, 2, 2, 1},
		{most, 3, 2, 2, 2},
		{most, 6, 4, 4, 3},
		{all, 1, 1, 1, 1},
		{all, 3, 3, 3, 3},
		{1, 3, 1, 1, 1},
		{3, 2, 3, 3, 3},
		{200, 3, 200, 200, 200},
	} {
		if got := [3]int{Quorum(x.q, x.k), PrimaryQuorum(x.q, x.k), CoverQuorum(x.q, x.k)}; got != [3]int{x.plain, x.primary, x.cover} {
			t.Errorf("%d of %d slots: %v, want %v", x.q, x.k, got, [3]int{x.plain, x.primary, x.cover})
		}
	}
	for k := 1; k <= ring.MaxReplicas; k++ {
		w, r := Quorum(0, k), Quorum(0, k)
		if w+r <= k || w+CoverQuorum(0, k) != k+1 {
			t.Errorf("%d slots: W=%d R=%d, coverage reads %d", k, w, r, CoverQuorum(0, k))
		}
	}
}

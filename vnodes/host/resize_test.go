package host

import (
	"slices"
	"testing"

	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

func TestLogSumsCancelOnlyIfReplicasAgree(t *testing.T) {
	for _, positions := range [][]uint64{{5}, {5, 5}, {5, 5, 5}, {5, 4}, {4, 5, 5}, {5, 5, 4}, {4, 5, 4, 5}} {
		var sum uint64
		for place, at := range positions {
			sum += logSum(service.VnodeID{Service: 1, Partition: 2}, place, len(positions), at)
		}
		if agree := slices.Min(positions) == slices.Max(positions); agree != (sum == 0) {
			t.Errorf("replicas at %v add up to %d", positions, sum)
		}
	}
}

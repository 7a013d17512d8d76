package admin

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ringcore/ringcore/metadata/ring"
)

// stuckSeconds is how long a transfer may make no progress before it is reported as stuck. The
// leader aborts it later.
const stuckSeconds = 30

// driver is the node that carries the transfer out; empty if that is not one of the ring's steps.
func (t *TransferView) driver() string {
	switch ring.StepKind(t.Kind) {
	case ring.StepMove, ring.StepSwap, ring.StepDrop:
		return t.From
	case ring.StepAdd:
		return t.To
	}
	return ""
}

// waitForStuck adds causes and advice for live nodes whose transfers are stuck.
func (s *StatusView) waitForStuck() {
	partitions, longest := map[string]int{}, map[string]int64{}
	for i := range s.Transfers.Active {
		t := &s.Transfers.Active[i]
		node := t.driver()
		if t.StillS < stuckSeconds || !s.up(node) {
			continue
		}
		partitions[node]++
		longest[node] = max(longest[node], t.StillS)
	}
	for _, node := range slices.Sorted(maps.Keys(partitions)) {
		about := fmt.Sprintf("%s that it drives are stuck: nothing has happened for %d s", counted(partitions[node], "transfer"), longest[node])
		s.Causes = append(s.Causes, Cause{"transfer", Degraded, node, fmt.Sprintf("%s of %s are stuck", counted(partitions[node], "transfer"), node)})
		help := "see its log for a vnode or a disk that hangs, and start it again: its transfers are begun anew"
		s.Waiting = append(s.Waiting, WaitView{For: node, Partitions: partitions[node], About: about, Help: help})
	}
}

package view

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/vnodes/host"
)

// The limits were just lowered: most of the last seconds' bytes came fast, and the rest comes slowly.
func TestAChangeEndsNoSoonerThanItsSlowestTransfer(t *testing.T) {
	now := time.Now()
	sum := progressSum{now: now}
	sum.addDone(host.SlotSize{Records: 1000, Bytes: 100e6}, now.Add(-3*time.Second), now.Add(-2*time.Second))
	slow := host.Progress{Records: 10, Total: 290, Bytes: 1e6, Speed: 1e6, Begun: now.Add(-time.Second)}
	sum.addOpen(&slow, host.SlotSize{Records: 290, Bytes: 29e6})
	if row, all := secondsLeft(&slow), sum.view().ETAS; row != 28 || all < row {
		t.Errorf("the transfer has %d s left, and the whole change %d s", row, all)
	}
}

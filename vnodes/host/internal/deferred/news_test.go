package deferred

import (
	"testing"

	"github.com/ringcore/ringcore/vnodes/host/internal/deferred/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

func TestDeliveredMessageHidesNoLaterOne(t *testing.T) {
	const delivered, later = 10, 11
	l := hidden.Outbox(1, 2)
	r := &runner{lanes: make(calls.Cursors), outboxes: map[hidden.Lane]*outbox{l: {deleted: delivered}}}
	var n news
	n.addCall(l, delivered)
	r.learn(&n)
	if len(r.lanes) != 0 {
		t.Fatalf("a delivered message has left the lanes %v", r.lanes)
	}
	n.addCall(l, later)
	r.learn(&n)
	if first, listed := r.lanes[l]; !listed || first > later {
		t.Fatalf("the later message is not sent: the lanes are %v", r.lanes)
	}
}

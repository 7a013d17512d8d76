package messages

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

func TestDoubtWithoutAFenceOutlastsTheDeadline(t *testing.T) {
	const margin = 10 * time.Second
	lane, start := hidden.Outbox(1, 2), time.Unix(1e9, 0)
	message := []calls.Call{{Lane: lane, Number: 1}}
	for _, sizes := range [][2]int{{1, 1}, {1, calls.MaxBody}, {calls.MaxBody, 1}, {calls.MaxBody, calls.MaxBody}} {
		var open sending
		lost := Batch{Calls: message, Bytes: sizes[0]}
		open.begin(&lost, start, 0)
		for _, late := range []time.Duration{-time.Second, margin, margin + time.Second} {
			next := Batch{Calls: message, Bytes: sizes[1]}
			open.begin(&next, start.Add(lost.Timeout()+late), 0)
			open.answered(new(next.Answered(true, &Receipt{Bare: true})))
			if doubted := open.of(lane) != nil; doubted != (late <= margin) {
				t.Errorf("batches of %v bytes, %v after the deadline: doubted is %v", sizes, late, doubted)
			}
		}
	}
}

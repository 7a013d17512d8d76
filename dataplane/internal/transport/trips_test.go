package transport

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// A leader that took the first try for later than it was could miss that a conversion has ended since.
func TestRetryOverALongLinkLooksNoYoungerThanItIs(t *testing.T) {
	simulate(t, func(t *testing.T, w *testNet) {
		const oneWay = 100 * time.Millisecond
		w.delay("a", "b", oneWay)
		h := newHolder()
		w.serve(ServerConfig{Requests: h})
		p := w.peers(PeersConfig{})
		for _, connection := range []string{"new", "open"} {
			firstSent := time.Now().Add(-time.Second)
			askOf(p, wire.OpCommand, wire.AppendCall(nil, &wire.Call{ID: 1, Age: time.Second}), time.Minute)
			r := receive(t, h.held)
			call, err := wire.ParseCall(r.Body)
			wantOK(t, err)
			excess := call.Age + r.transit - r.arrived.Sub(firstSent)
			if excess < 0 || excess > 5*oneWay {
				t.Errorf("on the %s connection, the age is off by %v", connection, excess)
			}
		}
	})
}

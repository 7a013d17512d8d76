package routing

import (
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

func TestLastTryHidesNoCause(t *testing.T) {
	o := &operation{deadline: time.Now()}
	o.noteCause(wire.Unavailable, []byte("Lead has failed"))
	o.noteCause(wire.Deadline, []byte("the deadline passed"))
	if o.lastCode != wire.Deadline || !strings.Contains(string(o.lastText), "Lead has failed") {
		t.Errorf("the caller would get %v: %s", o.lastCode, o.lastText)
	}
}

// The last try of a call often has so little time left that the vnode's queue refuses it.
func TestOverloadKeepsTheEarlierCause(t *testing.T) {
	o := &operation{deadline: time.Now().Add(time.Hour)}
	o.noteCause(wire.Unavailable, []byte("Lead has failed"))
	for range 2 {
		o.noteCause(wire.Overload, []byte("no time"))
		if want := "no time; before that: Lead has failed"; o.lastCode != wire.Overload || string(o.lastText) != want {
			t.Errorf("the cause is %v: %s, want %s", o.lastCode, o.lastText, want)
		}
	}
}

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

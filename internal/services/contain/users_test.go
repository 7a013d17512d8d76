package contain

import (
	"fmt"
	"testing"

	"github.com/ringcore/ringcore/internal/services/header"
)

func TestOneUsersHangingCallsRefuseNoOther(t *testing.T) {
	p := newPool(t)
	query := func(user string, key int) *Call {
		body, _ := header.WithUser(user, []byte("\x04read"))
		return &Call{Kind: Query, Service: "s", Key: fmt.Append(nil, key), Body: body}
	}
	var seen []sighting
	hang := func(user string, calls int) {
		for key := range calls {
			seen = append(seen, (&Runner{call: *query(user, key)}).sighting())
		}
		p.refuseRepeats(seen)
	}
	hang("ann", 4096)
	if ann, bob := p.admit(query("ann", -1)), p.admit(query("bob", 0)); ann == nil || bob != nil {
		t.Errorf("ann: %v; bob: %v", ann, bob)
	}
	for user := range 3 {
		hang(fmt.Sprint(user), 1024)
	}
	if p.admit(query("bob", 0)) == nil {
		t.Error("a method that hangs for many users leaves ever more goroutines behind")
	}
}

package exact

import (
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

func TestEachWaiterLeavesTheListOnce(t *testing.T) {
	patient, late := new(wire.Request), &wire.Request{Deadline: time.Now().Add(-time.Hour)}
	var l waiterList
	l.add(&waiter{r: late, index: 2, logged: true})
	l.add(&waiter{r: patient, index: 3, logged: true})
	l.add(&waiter{r: late, index: 4, logged: true})
	l.add(&waiter{r: patient, index: 5})
	l.add(&waiter{r: patient, index: 6, logged: true, reply: []byte("done")})
	l.add(&waiter{r: patient, index: 1})
	expect := func(got []waiter, want ...uint64) {
		t.Helper()
		if !slices.EqualFunc(got, want, func(w waiter, index uint64) bool { return w.index == index }) {
			t.Fatalf("got %+v, want the indexes %v", got, want)
		}
	}
	expect(l.takeCommitted(nil, 3, func(w *waiter) bool { return w.index != 2 }), 1, 3)
	expect(l.takeLate(3), 4)
	rest := l.takeDeposed(nil)
	expect(rest, 2, 5, 6)
	expect(l)
	if read, write := rest[1], rest[2]; read.code != wire.NotLeader || write.code != wire.Maybe || write.reply != nil {
		t.Errorf("a former leader answers a read with %+v, and a write with %+v", read, write)
	}
}

package slot

import (
	"time"

	"github.com/ringcore/ringcore/vnodes/host/internal/lull"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

// SlowHandler is the time from which a cut waits for a handler without holding other messages.
const SlowHandler = lull.SlowHandler

// PostponeSlowMessages leaves the messages for slow methods with their senders, for d from now. It replaces what the
// same asker has asked for.
func (t *Table) PostponeSlowMessages(asker any, d time.Duration) {
	t.methodScores.Postponed.Ask(asker, d)
}

// Postpones implements messages.Receiver.
func (n *nested) Postpones(c *calls.Call) bool {
	return n.x.v.table.methodScores.Postpones(n.x.v.ID.Service, c.Body)
}

// beginHandler notes that the worker enters a command, query, timer or message.
func (v *Vnode) beginHandler() { v.pace.handlerBegan.Store(int64(max(v.inbox.Now(), 1))) }

// endHandler returns how long that has taken.
func (v *Vnode) endHandler() time.Duration {
	took := v.HandlerTime()
	v.pace.handlerBegan.Store(0)
	return took
}

// HandlerTime returns for how long the worker has been in one command, query, timer or message; 0 if it is in none.
func (v *Vnode) HandlerTime() time.Duration {
	began := v.pace.handlerBegan.Load()
	if began == 0 {
		return 0
	}
	return v.inbox.Now() - time.Duration(began)
}

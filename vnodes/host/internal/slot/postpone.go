package slot

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

// SlowHandler is the time from which a cut waits for a handler without holding other messages.
const SlowHandler = 20 * time.Millisecond

// A method's score rises with each slow run, and falls with each quick one. So one slow key does not make it slow.
const (
	postponeScore = 2
	highestScore  = 4
	maxScores     = 256
)

// methodScores knows which deferred methods are usually slow on this node. In a large cluster one of them is running at
// any moment, each time in another vnode. A cut therefore has their messages postponed, while it waits for those that run.
type methodScores struct {
	postponed lull
	some      atomic.Bool // scores is not empty

	mu     sync.Mutex
	scores map[serviceMethod]int // above 0
}

type serviceMethod struct {
	service uint32
	method  string
}

// note takes the time that a deferred call has taken.
func (m *methodScores) note(service uint32, body []byte, took time.Duration) {
	if took < SlowHandler && !m.some.Load() {
		return
	}
	method := serviceMethod{service, contain.Method(body)}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.scores == nil || len(m.scores) > maxScores {
		m.scores = make(map[serviceMethod]int)
	}
	switch score := m.scores[method]; {
	case took >= SlowHandler:
		m.scores[method] = min(score+1, highestScore)
	case score > 1:
		m.scores[method]--
	default:
		delete(m.scores, method)
	}
	m.some.Store(len(m.scores) > 0)
}

func (m *methodScores) postpones(service uint32, body []byte) bool {
	if !m.some.Load() || !m.postponed.lasts() {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.scores[serviceMethod{service, contain.Method(body)}] >= postponeScore
}

// PostponeSlowMessages leaves the messages for slow methods with their senders, for d from now. It replaces what the
// same asker has asked for.
func (t *Table) PostponeSlowMessages(asker any, d time.Duration) {
	t.methodScores.postponed.ask(asker, d)
}

// Postpones implements messages.Receiver.
func (n *nested) Postpones(c *calls.Call) bool {
	return n.x.v.table.methodScores.postpones(n.x.v.ID.Service, c.Body)
}

// beginHandler notes that the worker enters a command, timer or message.
func (v *Vnode) beginHandler() { v.pace.handlerBegan.Store(int64(max(v.inbox.now(), 1))) }

// endHandler returns how long that has taken.
func (v *Vnode) endHandler() time.Duration {
	took := v.HandlerTime()
	v.pace.handlerBegan.Store(0)
	return took
}

// HandlerTime returns for how long the worker has been in one command, timer or message; 0 if it is in none.
func (v *Vnode) HandlerTime() time.Duration {
	began := v.pace.handlerBegan.Load()
	if began == 0 {
		return 0
	}
	return v.inbox.now() - time.Duration(began)
}

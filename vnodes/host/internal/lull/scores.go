package lull

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/services/contain"
)

// SlowHandler is the time from which a run counts as slow.
const SlowHandler = 20 * time.Millisecond

// A method's score rises with each slow run, and falls with each quick one. So one slow key does not make it slow.
const (
	postponeScore = 2
	highestScore  = 4
	maxScores     = 256
)

// Scores knows which deferred methods are usually slow on this node. In a large cluster one of them is running at
// any moment, each time in another vnode. A backup needs a moment in which none runs (a cut). So it has the messages
// for these methods postponed, while it waits for those that already run.
type Scores struct {
	Postponed Lull
	some      atomic.Bool // scores is not empty

	mu     sync.Mutex
	scores map[serviceMethod]int // above 0
}

type serviceMethod struct {
	service uint32
	method  string
}

// Note records how long a timer or message has run. body names its method.
func (m *Scores) Note(service uint32, body []byte, took time.Duration) {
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

// Postpones reports whether a message is to stay with its sender for now.
func (m *Scores) Postpones(service uint32, body []byte) bool {
	if !m.some.Load() || !m.Postponed.Lasts() {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.scores[serviceMethod{service, contain.Method(body)}] >= postponeScore
}

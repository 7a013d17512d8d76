package admin

import (
	"net/http"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/socket"
)

const (
	stallCheck = 250 * time.Millisecond
	// replyStallLimit is how long the reader of a reply may take nothing while others find no memory. Unlike the reader
	// of a stream, it may not come back.
	replyStallLimit = 5 * time.Second
)

// stallWatch disconnects a reader that keeps memory which others need.
type stallWatch struct {
	rc      *http.ResponseController
	conn    *limitedConn                             // may be nil
	tooSlow func(stalled, lasted time.Duration) bool // decides, by the time since the last piece and since the first
	began   time.Time

	mu           sync.Mutex  // held over a check, so that none follows stop
	timer        *time.Timer // nil once stopped
	moved        time.Time   // when the reader last took a piece
	disconnected bool
}

func watchStall(rc *http.ResponseController, conn *limitedConn, tooSlow func(stalled, lasted time.Duration) bool) *stallWatch {
	w := &stallWatch{rc: rc, conn: conn, tooSlow: tooSlow, began: time.Now(), moved: time.Now()}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer = time.AfterFunc(stallCheck, w.check)
	return w
}

// watchReply watches the reader of a long value or reply, which the budget is charged for.
func (r *recorder) watchReply() *stallWatch {
	conn, _ := r.request.Context().Value(connKey{}).(*limitedConn)
	refusals := r.budget.Refusals()
	return watchStall(http.NewResponseController(r), conn, func(stalled, _ time.Duration) bool {
		if stalled < stallCheck {
			refusals = r.budget.Refusals()
		}
		return stalled >= replyStallLimit && r.budget.Refusals() != refusals
	})
}

// progress notes that the reader has taken a piece. w may be nil.
func (w *stallWatch) progress() {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.moved = time.Now()
}

func (w *stallWatch) check() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer == nil {
		return
	}
	w.timer.Reset(stallCheck)
	switch {
	case w.disconnected && w.conn != nil:
		socket.Abort(w.conn) // HTTP/2 cannot end one stream of a connection that takes nothing
	case w.tooSlow(time.Since(w.moved), time.Since(w.began)):
		w.disconnected = true
		_ = w.rc.SetWriteDeadline(time.Now().Add(-time.Second)) // fails only for writers without a connection
	}
}

func (w *stallWatch) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer.Stop()
	w.timer = nil
}

package record

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// A workflow.Request is a signal whose value has a ticket. Beside that signal, it is one entry of its key:
//
//	workflow.asked/TICKET      while it is open; Header.Requests counts these
//	workflow.replies/TICKET    once it is answered; it expires by itself, and so outlasts its run
//
// The invariant is that an open request has an open run which can still reply. So the end of a run answers all, and deletes the
// unread ones, which a retry would else carry out. A Restart answers those that the function has read, since it forgets them.
var (
	openRequests = typed.Map[request]{Name: "workflow.asked"}
	replies      = typed.Map[request]{Name: "workflow.replies"}
)

const (
	// MaxRequests is how many open requests a run may have.
	MaxRequests = 100
	// ReplyName is that of the local step which answers a request.
	ReplyName = "reply"

	replyLasts = 24 * time.Hour
)

// ErrNoReply is workflow.ErrNoReply.
var ErrNoReply = typed.NewError("no_reply", 409)

type request struct {
	Name   string `json:"name"`
	Caller string `json:"caller,omitempty"` // the end user who has made it
	At     int64  `json:"at"`               // of its signal

	Ending     Ending `json:"ending,omitzero"`
	Unanswered bool   `json:"unanswered,omitzero"` // Ringcore has given it ErrNoReply, which a retried run may replace
}

// NewTicket returns that of a new request.
func NewTicket() string { return rand.Text() }

// OpenRequest follows the storing of a request's signal.
func (st *Store) OpenRequest(ticket, name string) {
	st.header.Requests++
	st.tx.Fail(openRequests.Put(st.tx, ticket, request{Name: name, Caller: st.tx.Caller(), At: st.header.Latest}))
}

// Reply answers a request, unless the function has done so before, or the ticket is unknown.
func (st *Store) Reply(ticket string, e Ending) {
	if ticket == "" {
		return
	}
	r, isOpen, errOpen := openRequests.Get(st.tx, ticket)
	if isOpen {
		st.close(ticket, r, e, false)
		return
	}
	r, found, err := replies.Get(st.tx, ticket)
	st.tx.Fail(errors.Join(errOpen, err))
	if found && r.Unanswered {
		st.storeReply(ticket, r, e, false)
	}
}

func (st *Store) close(ticket string, r request, e Ending, unanswered bool) {
	st.header.Requests = max(st.header.Requests-1, 0) // release 9 may have replaced the run that had counted it
	st.tx.Map(openRequests.Name).Delete([]byte(ticket))
	st.storeReply(ticket, r, e, unanswered)
}

func (st *Store) storeReply(ticket string, r request, e Ending, unanswered bool) {
	r.Ending, r.Unanswered = e, unanswered
	b, err := typed.Encode(nil, nil, r, nil)
	st.tx.Fail(err)
	st.tx.Map(replies.Name).PutUntil([]byte(ticket), b, st.tx.Now().Add(replyLasts))
	st.BytesWritten += len(b) - len(e.Value) // its step has counted the value
}

// EndRequests is called when the run ends. Release 9 ends a run without that, so it is called again before an ended run is
// retried or removed.
func (st *Store) EndRequests() {
	for ticket, r := range st.loadOpenRequests() {
		st.tx.Map(SignalsMap).DeleteRange([]byte(r.Name+"\x00"), []byte(r.Name+"\x01"))
		st.close(ticket, r, noReply("has ended"), true)
	}
}

// forgetReadRequests is called when the run restarts. Signals of one name are read in the order of their times.
func (st *Store) forgetReadRequests() {
	unreadFrom := make(map[string]int64) // by name
	for ticket, r := range st.loadOpenRequests() {
		if _, known := unreadFrom[r.Name]; !known {
			unreadFrom[r.Name] = st.header.Latest + 1
			if _, oldest, found := OldestSignal(st.tx, r.Name); found {
				unreadFrom[r.Name] = oldest.At
			}
		}
		if r.At < unreadFrom[r.Name] {
			st.close(ticket, r, noReply("has read the request, and then restarted"), true)
		}
	}
}

// loadOpenRequests returns them by their tickets.
func (st *Store) loadOpenRequests() (all map[string]request) {
	if st.header.Requests == 0 {
		return nil
	}
	for ticket, r := range openRequests.Ascend(st.tx, "", "") {
		Put(&all, ticket, r)
	}
	return all
}

func noReply(what string) Ending {
	problem := *typed.ProblemOf(ErrNoReply)
	problem.Detail = "the run " + what + " without replying"
	return Ending{Outcome: Outcome[json.RawMessage]{Ended: true, Problem: &problem}}
}

// LoadReply returns the outcome of a request so far. It reports false unless the key has such a request, which the caller may see.
// It reads nothing that each turn changes, so those who follow it sleep until some request is made or answered.
func LoadReply(tx *ringcore.Tx, ticket, name string) (_ Ending, found bool) {
	if ticket == "" {
		return Ending{}, false
	}
	r, answered, errAnswered := replies.Get(tx, ticket)
	isOpen, errOpen := false, error(nil)
	if !answered {
		r, isOpen, errOpen = openRequests.Get(tx, ticket)
	}
	tx.Fail(errors.Join(errAnswered, errOpen))
	if run, hasRun := LoadSummary(tx); isOpen && (!hasRun || run.Ended) { // release 9 has ended it
		r.Ending = noReply("has ended")
	}
	isVisible := r.Name == name && (tx.Caller() == "" || tx.Caller() == r.Caller)
	return r.Ending, (answered || isOpen) && isVisible && tx.Err() == nil
}

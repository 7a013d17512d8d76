package exchange

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/metadata/ring"
)

const (
	// storeTime is how long the last report of a try waits for its outcome to be committed. The worker then repeats it.
	storeTime = 2 * time.Second
	// checkTime and commandTime limit the requests to a partition's leader.
	checkTime   = 2 * time.Second
	commandTime = 5 * time.Second
)

// report is a work.Report between nodes.
type report struct {
	Handle  handle         `json:"handle"`
	Beat    *string        `json:"beat,omitempty"`
	Final   bool           `json:"final,omitempty"`
	Result  taskcall.Value `json:"result,omitzero"`
	Failure *work.Failure  `json:"failure,omitempty"`
	Next    bool           `json:"next,omitempty"` // only among reports
}

func parseReport(service string, sent *work.Report) (report, error) {
	h, err := parseHandle(service, sent.Handle)
	r := report{Handle: h, Beat: sent.Beat, Final: sent.Final(), Result: taskcall.Value{Bytes: sent.Result}, Failure: sent.Error, Next: sent.Next}
	if sent.ResultBase64 != nil {
		r.Result = taskcall.Value{Bytes: sent.ResultBase64, Binary: true}
	}
	return r, err
}

// likelyNode returns the node that most likely has the stand-in of a try.
func (x *Exchange) likelyNode(h *handle, others []ring.NodeID) ring.NodeID {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.running[h.Token] == nil && slices.Contains(others, h.Node) {
		return h.Node
	}
	return x.cfg.Self
}

var errUnanswered = wire.Errorf(wire.Unavailable, "no node can answer for the try at the moment, as during a change of its partition's leader: report again")

// Report passes a worker's report to the try's stand-in, wherever that is, and returns its answer.
func (x *Exchange) Report(ctx context.Context, service string, sent *work.Report) (work.Ruling, error) {
	parsed, err := parseReport(service, sent)
	if err != nil {
		return work.Ruling{}, err
	}
	r := &parsed
	var wait time.Duration
	if r.Final {
		wait = storeTime
	}
	others := x.cfg.Others()
	likely := []ring.NodeID{x.likelyNode(&r.Handle, others)}
	rest := slices.DeleteFunc(append(others, x.cfg.Self), func(node ring.NodeID) bool { return node == likely[0] })
	for _, nodes := range [][]ring.NodeID{likely, rest} {
		if ruling := x.askAll(ctx, nodes, &Request{Report: r}, wait); ruling.Verdict != "" {
			return ruling, nil
		}
	}
	return x.ruleWithoutStandIn(ctx, r)
}

// ruleWithoutStandIn answers a report that no stand-in has answered. The try is over, was given up, or has yet to be adopted.
func (x *Exchange) ruleWithoutStandIn(ctx context.Context, r *report) (work.Ruling, error) {
	if !x.cfg.Enabled() { // an older leader would mistake the check for a request to claim the task
		return work.Ruling{}, work.ErrNoCapability
	}
	checking, cancel := context.WithTimeout(ctx, x.cfg.Stretch(checkTime))
	defer cancel()
	claim := r.Handle.Claim
	standing, err := x.cfg.Host().StandingOf(checking, claim)
	if err == nil && standing == GivenUp && r.Final && r.Failure == nil {
		err = x.cfg.Host().StoreLateSuccess(checking, claim, r.Result)
	}
	switch {
	case errors.Is(err, ErrNoHandle):
		return work.Ruling{}, err
	case err != nil:
	case standing == GivenUp && !r.Final: // after the verdict done, the worker would keep a success to itself
		return work.Ruling{Verdict: work.Cancel}, nil
	case standing != Claimed:
		return work.Ruling{Verdict: work.Done}, nil
	default: // the leader may not adopt the try by itself: it may be paused, or have a long backlog to read
		x.askAll(ctx, append(x.cfg.Others(), x.cfg.Self), &Request{Adopt: &claim}, 0)
	}
	return work.Ruling{}, errUnanswered
}

// askAll sends a request to several nodes at once, and returns the first ruling; the zero value if there is none.
func (x *Exchange) askAll(ctx context.Context, nodes []ring.NodeID, r *Request, wait time.Duration) (first work.Ruling) {
	if len(nodes) == 1 {
		reply, _ := x.call(ctx, nodes[0], r, wait) // a node that fails gives no ruling
		return reply.Ruling
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var asking sync.WaitGroup
	var ruled sync.Once
	for _, node := range nodes {
		asking.Go(func() {
			if reply, _ := x.call(ctx, node, r, wait); reply.Ruling.Verdict != "" {
				ruled.Do(func() { first = reply.Ruling })
				cancel()
			}
		})
	}
	asking.Wait()
	return first
}

// standInFor returns the stand-in that a report is for; nil if this node has none.
func (x *Exchange) standInFor(r *report) *StandIn {
	x.mu.Lock()
	s := x.running[r.Handle.Token]
	x.mu.Unlock()
	if s == nil || s.Service != r.Handle.Service {
		return nil
	}
	x.startTicking()
	return s
}

// serveReport returns the zero value unless this node can answer for the try.
func (x *Exchange) serveReport(ctx context.Context, r *report) work.Ruling {
	return x.serveReports(ctx, &reports{All: []report{*r}})[0].Ruling
}

// hear takes a report, and rules on a try that still runs. vouched is the result of Vouch.
func (s *StandIn) hear(r *report, vouched time.Duration) work.Ruling {
	age := max(s.x.cfg.Now().Sub(r.Handle.Began), 0)
	s.x.mu.Lock()
	defer s.x.mu.Unlock()
	now := time.Now()
	if !s.hasReported && !s.began.IsZero() {
		s.noteArrival(now)
	}
	s.hasReported = true
	s.heard = now
	if s.began.IsZero() {
		s.began = now.Add(-age)
		s.worker = r.Handle.Worker
	}
	switch {
	case r.Final && s.Lacking && s.stopped == nil:
	case r.Final:
		s.end(Ending{How: Returned, Result: r.Result, Failure: r.Failure})
	case r.Beat != nil:
		s.beaten = now
		s.pulse.Beat(*r.Beat)
	case s.Heartbeat > 0 && now.Sub(s.beaten) > s.Heartbeat: // only a report shows silence: beats may be held up on their way
		s.stop(&taskcall.SilenceError{Heartbeat: s.Heartbeat, Note: s.pulse.Progress().Note})
	}
	s.checkAge()
	lease := min(vouched, s.longestLease())
	switch {
	case s.ending.How == Left:
		return work.Ruling{}
	case s.stopped != nil || s.state == ended:
		return work.Ruling{Verdict: work.Cancel}
	case lease < time.Millisecond:
		return work.Ruling{}
	}
	if until := now.Add(lease); until.After(s.lentUntil) {
		s.lentUntil = until
	}
	return work.Ruling{Verdict: work.Run, LeaseMS: lease.Milliseconds()}
}

// Command runs a command of a worker's try. It needs no stand-in, since the leader checks the claim itself.
func (x *Exchange) Command(ctx context.Context, service string, c *work.Command) (work.Receipt, error) {
	h, err := parseHandle(service, c.Handle)
	if err != nil {
		return work.Receipt{}, err
	}
	if !x.cfg.Enabled() {
		return work.Receipt{}, work.ErrNoCapability
	}
	body := header.Header{}.Call(c.Command, c.ArgsBase64)
	if c.ArgsBase64 == nil {
		body = header.Header{Marks: header.JSON}.Call(c.Command, c.Args)
	}
	body, err = header.WithOnce(string(c.IdempotencyKey), body)
	if err != nil {
		return work.Receipt{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, x.cfg.Stretch(commandTime))
	defer cancel()
	receipt, err := x.cfg.Host().RunForWorker(ctx, h.Claim, c.Number, body)
	if c.ArgsBase64 == nil && isJSON(receipt.ReplyBase64) {
		receipt = work.Receipt{Reply: receipt.ReplyBase64}
	}
	return receipt, err
}

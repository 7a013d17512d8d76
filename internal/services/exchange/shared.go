package exchange

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Reports that share a request are a fast path. Each goes only to the node that most likely has its stand-in, with one
// request for each such node. Whatever that leaves open gets the verdict work.Again, and the worker sends that report
// alone. So all rare cases stay with Exchange.Report.

// reports is the share of a work.Reports that goes to one node.
type reports struct {
	All  []report `json:"all"`
	Want want     `json:"want"` // of the reports with Next
}

// ruled is the answer to one of reports.
type ruled struct {
	work.Ruling
	Next *handed `json:"next,omitempty"`
}

// share is the reports for one node, and its answers.
type share struct {
	reports
	places []int // of its reports in the worker's request
	done   chan struct{}
	ruled  []ruled // set before done is closed
}

// Reports passes the reports of a shared request to their stand-ins, and returns the answers.
func (x *Exchange) Reports(ctx context.Context, service string, sent *work.Reports) (work.Rulings, error) {
	shares, err := x.divide(service, sent)
	if err != nil {
		return work.Rulings{}, err
	}
	x.forward(ctx, shares)
	all := slices.Repeat([]work.Outlook{{Ruling: work.Ruling{Verdict: work.Again}}}, 1+len(sent.More))
	for _, sh := range shares {
		for i, r := range sh.ruled {
			if r.Verdict == "" {
				continue
			}
			all[sh.places[i]].Ruling = r.Ruling
			if r.Next != nil {
				all[sh.places[i]].Next = new(r.Next.forWorker())
			}
		}
	}
	return work.Rulings{Outlook: all[0], More: all[1:]}, nil
}

// divide sorts reports by the node that most likely has their stand-ins.
func (x *Exchange) divide(service string, sent *work.Reports) (map[ring.NodeID]*share, error) {
	wanted := want{Service: service, Tasks: sorted(sent.Tasks), Queues: sorted(sent.Queues)}
	others := x.cfg.Others()
	shares := make(map[ring.NodeID]*share)
	for i, one := range sent.All() {
		r, err := parseReport(service, one)
		if err != nil {
			return nil, err
		}
		node := x.likelyNode(&r.Handle, others)
		if shares[node] == nil {
			shares[node] = &share{reports: reports{Want: wanted}, done: make(chan struct{})}
		}
		sh := shares[node]
		sh.All = append(sh.All, r)
		sh.places = append(sh.places, i)
	}
	return shares, nil
}

// forward has the nodes answer their shares. A node that fails or is slow gives no rulings.
func (x *Exchange) forward(ctx context.Context, shares map[ring.NodeID]*share) {
	ask := func(ctx context.Context, node ring.NodeID, sh *share) {
		reply, _ := x.call(ctx, node, &Request{Reports: &sh.reports}, storeTime)
		if len(reply.Ruled) == len(sh.All) {
			sh.ruled = reply.Ruled
		}
		close(sh.done)
	}
	if len(shares) == 1 {
		for node, sh := range shares {
			ask(ctx, node, sh)
		}
		return
	}
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var all []<-chan struct{}
	for node, sh := range shares {
		all = append(all, sh.done)
		asking.Go(func() { ask(ctx, node, sh) })
	}
	awaitMost(ctx, all, x.cfg.Stretch(3*stragglerTime)) // longer than those nodes wait for their own stragglers
}

// serveReports answers for the stand-ins of this node.
func (x *Exchange) serveReports(ctx context.Context, sh *reports) []ruled {
	all := make([]ruled, len(sh.All))
	ending := make([]*StandIn, len(sh.All))
	var closes []<-chan struct{}
	for i := range sh.All {
		r := &sh.All[i]
		s := x.standInFor(r)
		switch {
		case s == nil:
		case r.Final:
			s.hearLast(r, &sh.Want)
			ending[i] = s
			closes = append(closes, s.closed)
		default:
			all[i].Ruling = s.hear(r, s.Vouch())
		}
	}
	ctx, cancel := context.WithTimeout(ctx, storeTime)
	defer cancel()
	awaitMost(ctx, closes, stragglerTime)
	for i := range sh.All {
		if r := &sh.All[i]; r.Final {
			all[i] = x.ruleOnLast(r, ending[i])
		}
	}
	return all
}

// awaitMost waits until all channels are closed, or ctx ends. One stalled partition or node must not keep back the answers of
// the others. So it also returns after patience if any is closed. If none is, all seem to be slow, and it waits twice as long.
func awaitMost(ctx context.Context, all []<-chan struct{}, patience time.Duration) {
	timer := time.NewTimer(patience)
	defer timer.Stop()
	for open := all; len(open) > 0; {
		select {
		case <-open[0]:
			open = open[1:]
		case <-ctx.Done():
			return
		case <-timer.C:
			if slices.ContainsFunc(all, isClosed) {
				return
			}
			patience *= 2
			timer.Reset(patience)
		}
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

package coverage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/internal/cluster"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

// query is one Cover or Fold. Each partition is read by one of its goroutines, which end before the call returns.
type query struct {
	c          *Coverage
	cancel     context.CancelFunc // ends the readers
	partitions int                // how many the ring had when the query began
	divisible  bool               // it continues in the children after a resize: it does not single out partitions
	service    uint32
	info       wire.ServiceInfo
	r          wire.Quorum
	body       []byte
	fold       bool                                                  // read raw records, not the service's items
	all        bool                                                  // see FoldAll
	merge      func(body []byte, a, b *wire.Item) (wire.Item, error) // nil: the newest wins
	hints      map[ring.Partition][]origin                           // the hint stores when the query began
	silent     []ring.NodeID                                         // nodes that did not list their hint stores

	emitting system.LongLock // held around emit; a slow emit slows the query
	emit     func(CoverItem) error

	mu        sync.Mutex // held for a few instructions
	failed    error      // the first error of emit or merge
	missing   []*partitionReader
	graceEnds time.Time // wait for down nodes until then; zero until the first wait
}

// begin lists the hint stores, and returns the context of the query's readers. end must follow.
func (q *query) begin(ctx context.Context) (run context.Context, end func()) {
	run, q.cancel = context.WithCancel(ctx)
	unhook := context.AfterFunc(q.c.stop, q.cancel)
	q.hints, q.silent = q.c.hintStores(run, q.service)
	return run, func() { unhook(); q.cancel() }
}

func (q *query) newReader(p ring.Partition) *partitionReader {
	read := &partitionReader{q: q, p: p, of: q.partitions, hints: q.hints[p]}
	read.noteUnreadHints(q.silent...)
	return read
}

// partition reads one to its end, retrying while attempts make progress. If that fails, it emits
// what can be read and marks it missing.
func (q *query) partition(ctx context.Context, read *partitionReader) {
	for tries := 0; ctx.Err() == nil; tries++ {
		before := read.items
		err := read.attempt(ctx, false)
		if err == nil && read.gap() != nil {
			break
		}
		if err == nil || q.inChildren(ctx, read) {
			return
		}
		if read.items > before {
			tries = 0
		}
		if tries == maxTries || err == errTooFew && !q.inGrace() {
			if err = read.attempt(ctx, true); err == nil && read.gap() == nil || err != nil && q.inChildren(ctx, read) {
				return
			}
			q.c.Log.Debug("partition not covered", "partition", read.p, "err", err)
			break
		}
		read.prepareRetry(ctx, err, tries)
	}
	q.mu.Lock()
	q.missing = append(q.missing, read)
	q.mu.Unlock()
}

// inChildren reports whether a resize has split the partition, and then reads the rest of it from its children, as from
// other replicas. They have all that was in hints before the switch.
func (q *query) inChildren(ctx context.Context, parent *partitionReader) bool {
	if !q.divisible {
		return false
	}
	if err := q.c.awaitSwitch(ctx); err != nil && ctx.Err() == nil {
		_ = q.fail(err) // it ends ctx
	}
	now := q.c.Rings.Ring().Q()
	if now == parent.of {
		return false
	}
	for _, p := range parent.p.Children(parent.of, now) {
		at := position{parent.at.begun, slices.Clone(parent.at.key)}
		q.partition(ctx, &partitionReader{q: q, p: p, of: now, at: at, hintsUnread: parent.hintsUnread, stale: parent.stale})
	}
	return true
}

// missed returns the partitions that were not read to their end, in order, by their numbers in the ring in force.
func (q *query) missed() (all []ring.Partition) {
	now := q.c.Rings.Ring().Q()
	for _, r := range q.missing {
		all = append(all, r.p.Children(r.of, now)...)
	}
	slices.Sort(all)
	return all
}

// cause says why a missing partition was not read; empty if none is missing.
func (q *query) cause() string {
	for _, r := range q.missing {
		if err := cmp.Or(r.failure, r.gap()); err != nil {
			return fmt.Sprintf("partition %d: %v", r.p, err)
		}
	}
	if len(q.missing) > 0 {
		return "the query ended before all partitions were read"
	}
	return ""
}

// refusal returns the service's error for a missing partition; nil if there is none.
func (q *query) refusal() error {
	for _, r := range q.missing {
		if r.refusal != nil {
			return r.refusal
		}
	}
	return nil
}

// inGrace reports whether to keep waiting for down nodes, which may have joined or returned unnoticed.
func (q *query) inGrace() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.graceEnds.IsZero() {
		q.graceEnds = time.Now().Add(q.c.GraceTime())
	}
	return time.Now().Before(q.graceEnds)
}

// errEnded says that the query has failed for good.
var errEnded = errors.New("the query has ended")

// deliver hands an item to the query's caller.
func (q *query) deliver(ctx context.Context, it CoverItem) error {
	q.emitting.Lock()
	defer q.emitting.Unlock()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err := q.emit(it); err != nil {
		return q.fail(err)
	}
	return nil
}

// fail ends the query with err, unless it has failed before.
func (q *query) fail(err error) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.failed == nil {
		q.failed = err
	}
	q.cancel()
	return errEnded
}

// combiner is the service's merge of items; nil if the newest wins. Its failure ends
// the query.
func (q *query) combiner() combiner {
	if q.merge == nil {
		return nil
	}
	return func(a, b *wire.Item) (wire.Item, error) {
		it, err := q.merge(q.body, a, b)
		if err == nil {
			return it, nil
		}
		return it, q.fail(fmt.Errorf("merge two versions of an item: %w", err))
	}
}

// hintsWait is the timeout for listing a node's hint stores. It exceeds the time to detect a hung node.
const hintsWait = time.Second

// hintStores asks every live node for its hint stores of a service. Those of silent nodes cannot
// be read. With one replica, the owner must then refuse the query. With several, only writes
// whose quorum counted a fallback can be missed; see Config.Counted.
func (c *Coverage) hintStores(ctx context.Context, service uint32) (found map[ring.Partition][]origin, silent []ring.NodeID) {
	var requests []cluster.Exchange
	for _, node := range c.Members() {
		silent = append(silent, node)
		if c.Reachable(node) {
			requests = append(requests, cluster.Exchange{Node: node})
		}
	}
	found = make(map[ring.Partition][]origin)
	for x := range c.AskAll(ctx, wire.Header{Op: wire.OpHintStores, Service: service}, new(wire.Call), requests, time.Now().Add(c.Trips.Wait(hintsWait, roundtrip.Call))) {
		silent = slices.DeleteFunc(silent, func(node ring.NodeID) bool { return node == x.Node })
		stores, err := wire.ParseHintStores(x.Body)
		if err != nil {
			c.Log.Warn("list of hints not understood", "peer", x.Node, "err", err)
		}
		for _, s := range stores {
			p := ring.Partition(s.Partition)
			found[p] = append(found[p], origin{x.Node, ring.NodeID(s.For)})
		}
	}
	return found, silent
}

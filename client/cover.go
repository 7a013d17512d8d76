package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/kv/kvcall"
	"github.com/ringcore/ringcore/metadata/ring"
)

// The names that package ringcore uses for the same things.
type (
	// Partition identifies a shard: one of the equal ranges into which the hashes of keys are divided. See
	// [ring.Partition].
	Partition = ring.Partition
	// CoverItem is one result of a coverage query (a scan of all partitions), with the partition and node that it came
	// from. See [Item].
	CoverItem = Item
	// CoverResult says whether a coverage query has seen everything. See [Coverage].
	CoverResult = Coverage
)

// Item is one result of a coverage query. Its slices are valid only during the call to emit.
type Item struct {
	Partition ring.Partition
	Node      string // the name of the node that it came from
	Key       []byte
	Value     []byte
}

// Coverage reports whether the result of a coverage query is complete.
type Coverage struct {
	Complete bool
	Missing  []ring.Partition // partitions whose items may be missing; never nil
	Reduced  bool             // too few replicas were read to see every acknowledged write
	Cause    string           // why one of the missing partitions could not be read; older nodes do not say
}

// CoverOptions configure a coverage query.
type CoverOptions struct {
	R       Quorum        // replicas to read per partition; by default enough to overlap every majority write
	Timeout time.Duration // a minute if zero and the context has no deadline
}

// Cover runs a service's coverage query, which scans all partitions. It calls emit serially, in key order within each
// partition. It stops at the first error of emit and returns it, or returns ErrDeadline on timeout. A partition that cannot
// be read causes no error, so check Coverage.Complete. Cover uses a separate connection, so a slow emit does not delay
// other requests.
func (c *Client) Cover(ctx context.Context, service string, body []byte, o CoverOptions, emit func(*Item) error) (Coverage, error) {
	ctx, cancel := kvcall.Bound(ctx, o.Timeout, defaultCoverTimeout)
	defer cancel()
	q := &coverQuery{client: c, service: wire.ServiceID(service), body: wire.AppendCoverRequest(nil, &wire.CoverRequest{R: o.R, Body: body}), emit: emit}
	return q.run(ctx)
}

// coverQuery is a coverage query on its way.
type coverQuery struct {
	client  *Client
	service uint32
	body    []byte
	emit    func(*Item) error
	route   route
	emitted bool // something has been handed over: the query cannot begin anew
}

func (q *coverQuery) run(ctx context.Context) (Coverage, error) {
	c := q.client
	limit, _ := ctx.Deadline()
	for {
		v := c.view.Load()
		p := v.pick(ring.Partition(writeID()%uint64(v.ring.Q())), q.route.tried)
		if p == nil {
			if !c.backoff(ctx, &q.route, limit) {
				return q.giveUp(ctx)
			}
			continue
		}
		q.route.tried = append(q.route.tried, p)
		end, err := q.ask(ctx, v, p)
		if err == nil {
			cover := coverage(end)
			if !cover.Complete && !time.Now().Before(limit) { // a timeout, not necessarily a node failure
				return cover, fmt.Errorf("%w: %d partitions were not read to their end", ErrDeadline, len(cover.Missing))
			}
			return cover, nil
		}
		q.route.last = err
		code := wire.OK
		final := q.emitted || errors.As(err, new(emitError))
		if e, ok := asError(err); ok {
			code = e.Code
			final = final || !c.again(code, true)
		} else if !final {
			c.blame(ctx, p)
		}
		if final || ctx.Err() != nil || c.ctx.Err() != nil || code == wire.Overload && !c.backoff(ctx, &q.route, limit) {
			return q.giveUp(ctx)
		}
	}
}

func (q *coverQuery) giveUp(ctx context.Context) (Coverage, error) {
	err := q.route.last
	none := Coverage{Missing: []ring.Partition{}}
	if own, ok := errors.AsType[emitError](err); ok {
		return none, own.error
	}
	return none, q.client.finalError(ctx, &request{op: wire.OpQuery}, &q.route)
}

// emitError is an error of the caller's own function.
type emitError struct{ error }

// ask runs the query at one node. Errors that are no *Error are the network's.
func (q *coverQuery) ask(ctx context.Context, v *view, p *peer) (wire.CoverEnd, error) {
	var end wire.CoverEnd
	nc, _, err := q.client.dial(ctx, p.addr, v.clusterID, p.id)
	if err != nil {
		return end, err
	}
	h := wire.Header{Op: wire.OpCover, Cluster: v.check, Service: q.service, Epoch: uint64(v.ring.Epoch)}
	reply, err := q.client.exchange(ctx, nc, p.name, h, q.body, func(body []byte) error { return q.chunk(v, body) })
	if err != nil {
		return end, err
	}
	if err := json.Unmarshal(reply, &end); err != nil {
		return end, fmt.Errorf("decode the end of a coverage query: %w", err)
	}
	p.answered()
	return end, nil
}

// chunk hands over the items of one chunk.
func (q *coverQuery) chunk(v *view, body []byte) error {
	part, rest, err := wire.CutCoverPart(body)
	if err != nil {
		return err
	}
	out := Item{Partition: ring.Partition(part.Partition), Node: v.name(ring.NodeID(part.Node))}
	for len(rest) > 0 {
		var it wire.Item
		if it, rest, err = wire.CutItem(rest); err != nil {
			return err
		}
		if it.Deleted {
			continue
		}
		out.Key, out.Value = it.Key, it.Value
		q.emitted = true
		if err := q.emit(&out); err != nil {
			return emitError{err}
		}
	}
	return nil
}

func coverage(end wire.CoverEnd) Coverage {
	cover := Coverage{Complete: end.Complete, Reduced: end.Reduced, Cause: end.Cause, Missing: make([]ring.Partition, len(end.Missing))}
	for i, p := range end.Missing {
		cover.Missing[i] = ring.Partition(p)
	}
	return cover
}

package repair

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/clock"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/scan"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/slotstore"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// exchange is the driver's side of one comparison.
type exchange struct {
	comparer *comparer
	side     *comparedSlot
	pipe     *transfer.Pipe
	leaves   storage.Leaves
	young    uint64 // records stamped from here on may be on their way to the other side
	d        *transfer.Job
	tally    CompareTally
	asked    time.Time             // when the last question was answered
	want     [][]byte              // keys of records to be fetched
	out      transfer.Chunker      // records to be sent
	full     bool                  // ignore the trees
	pulls    func(key []byte) bool // if set, only these records are fetched, however young, and none is sent
}

// CompareTally is what a comparison has found.
type CompareTally struct {
	Compared int64         `json:"compared"` // records listed and compared one by one; those in equal leaves are not
	Sent     int64         `json:"sent"`     // records that the other replica lacked or had older
	Received int64         `json:"received"` // records that this replica lacked or had older
	young    int64         // records that differ and are too young to tell
	listing  time.Duration // spent in listing records
}

func (t *CompareTally) add(o CompareTally) {
	t.Compared += o.Compared
	t.Sent += o.Sent
	t.Received += o.Received
	t.young += o.young
	t.listing += o.listing
}

// Moved counts the records that went either way.
func (t *CompareTally) Moved() int64 { return t.Sent + t.Received }

// compareWith compares the records of svc in p with those of node's replica, and
// merges what differs both ways. With full every record is read and compared,
// whatever the trees say.
func (cp *comparer) compareWith(d *transfer.Job, svc *service.Service, p ring.Partition, node ring.NodeID, full bool) (CompareTally, error) {
	return cp.drive(cp.Ctx, &exchange{d: d, full: full}, svc, p, node)
}

// PullFrom merges the records of node's replica that keep accepts. It includes every write that node has
// taken under an earlier gen.
func (cp *comparer) PullFrom(ctx context.Context, svc *service.Service, p ring.Partition, node ring.NodeID, keep func(key []byte) bool) (CompareTally, error) {
	d := cp.newJob(transfer.KindCompare, p)
	defer cp.Jobs.Hide(d)
	return cp.drive(ctx, &exchange{d: d, pulls: keep}, svc, p, node)
}

// drive connects c to node's replica and runs it.
func (cp *comparer) drive(ctx context.Context, c *exchange, svc *service.Service, p ring.Partition, node ring.NodeID) (CompareTally, error) {
	gen := cp.Slots.Ring().Gen(p)
	if err := cp.Slots.PinRing(); err != nil { // pins the ring's GC watermarks
		return CompareTally{}, err
	}
	side := &comparedSlot{Needs: cp.Needs, svc: svc, p: p, gen: uint64(gen), pull: c.pulls != nil}
	if err := side.begin(); err != nil {
		return CompareTally{}, err
	}
	pp, err := transfer.Dial(ctx, cp.Env, node, wire.OpCompare, p, gen)
	if err != nil {
		return CompareTally{}, fmt.Errorf("reach %s: %w", node, err)
	}
	defer pp.Close()
	c.comparer = cp
	c.side = side
	c.pipe = pp
	c.leaves = storage.AllLeaves()
	c.young = cp.settledBefore()
	c.out = transfer.Chunker{Limit: cp.Config.ChunkBytes, Flush: c.send}
	if _, err := pp.AskJSON(compareOpen{Service: svc.Name, From: cp.Node, Pull: side.pull}, nil, env.StreamTimeout); err != nil {
		return c.tally, fmt.Errorf("%s: %w", node, err)
	}
	err = c.run()
	cp.counts.add(c.tally)
	if err != nil {
		return c.tally, fmt.Errorf("with %s: %w", node, err)
	}
	return c.tally, nil
}

// settledBefore is the stamp time below which no acknowledged write is still in flight. It
// uses the latest observed time if the wall clock lags.
func (cp *comparer) settledBefore() uint64 {
	now := max(clock.Time(cp.StampTime()), cp.Clock.Latest())
	return now - min(now, clock.Span(cp.Config.SettleTime))
}

func (c *exchange) run() error {
	if !c.full {
		if err := c.compareTrees(); err != nil || c.leaves.Empty() {
			return err
		}
	}
	if _, err := c.side.open(); err != nil {
		return err
	}
	defer func(began time.Time) { c.tally.listing = time.Since(began) }(time.Now())
	for from, more := []byte(nil), true; more; {
		b, err := c.ask(append(append([]byte{askHeads}, c.leaves[:]...), from...))
		if err != nil {
			return err
		}
		page, err := parseHeads(b)
		if err != nil {
			return wire.Errorf(wire.BadRequest, "heads: %v", err)
		}
		if err := c.comparePage(from, &page); err != nil {
			return err
		}
		from = page.next
		more = len(page.next) > 0
	}
	if err := c.out.End(); err != nil {
		return err
	}
	if err := c.fetch(); err != nil {
		return err
	}
	return c.pipe.AwaitAcks()
}

// ask sends one question, if this side can still be compared.
func (c *exchange) ask(body []byte) ([]byte, error) {
	if err := c.side.still(); err != nil {
		return nil, err
	}
	f, err := c.pipe.Ask(0, body, env.StreamTimeout)
	c.asked = time.Now()
	c.comparer.rate.Pass(c.comparer.Ctx, len(body)+len(f.Body))
	return f.Body, err
}

// keepAlive asks for no records, if this side reads so slowly that the other would give up.
func (c *exchange) keepAlive() error {
	if time.Since(c.asked) < pageTime {
		return nil
	}
	_, err := c.ask([]byte{askRecords})
	return err
}

// compareTrees narrows c.leaves to those that differ in every round.
func (c *exchange) compareTrees() error {
	return narrow(c.comparer.Ctx, c.comparer.Env, c.side.scanTime, func() (bool, error) {
		own, err := c.side.tree()
		if err != nil {
			return false, err
		}
		b, err := c.ask(own.Append([]byte{askTree}))
		if err != nil {
			return false, err
		}
		if len(b) != len(c.leaves) {
			return false, wire.Errorf(wire.BadRequest, "leaves: %v", wire.ErrBody)
		}
		c.leaves.Intersect((*storage.Leaves)(b))
		return !c.leaves.Empty(), nil
	})
}

// narrow repeats a comparison of hash trees while it leaves a difference, which may be a write in flight. To find the
// records takes a scan of the slot, so the rounds go on for about as long as that, or until no write can be in flight
// any more.
func narrow(ctx context.Context, e *env.Env, scanTime func() time.Duration, compare func() (differ bool, err error)) error {
	began := time.Now()
	settle := e.Config.SettleTime
	for round := 0; round < treeRounds || time.Since(began) < min(scanTime(), settle); round++ {
		if round > 0 && !system.Sleep(ctx, min(treePause*time.Duration(max(round-1, 1)), settle)) {
			return ctx.Err()
		}
		if differ, err := compare(); !differ || err != nil {
			return err
		}
	}
	return nil
}

// comparePage merges the other side's page of heads with this side's records in
// the same range of keys.
func (c *exchange) comparePage(from []byte, page *headPage) error {
	heads := page.heads
	var failed error
	err := c.comparer.scan(c.side.v, c.pulls != nil)(keyAfter(from), func(key []byte, r vnodes.Record) bool {
		if len(page.next) > 0 && bytes.Compare(key, page.next) > 0 {
			return false
		}
		failed = c.keepAlive()
		if !c.leaves.Holds(key) {
			return failed == nil
		}
		for len(heads) > 0 && bytes.Compare(heads[0].key, key) < 0 && failed == nil {
			failed = c.theirs(&heads[0])
			heads = heads[1:]
		}
		switch {
		case failed != nil:
		case len(heads) > 0 && bytes.Equal(heads[0].key, key):
			failed = c.both(key, &r, &heads[0])
			heads = heads[1:]
		default:
			failed = c.ours(key, &r)
		}
		return failed == nil
	})
	if err := errors.Join(failed, err); err != nil {
		return err
	}
	for i := range heads {
		if err := c.theirs(&heads[i]); err != nil {
			return err
		}
	}
	return nil
}

// theirs handles a record that this side lacks. A tombstone is not fetched: it has nothing to
// delete here.
func (c *exchange) theirs(h *head) error {
	c.tally.Compared++
	if h.deleted() || c.tooRecent(h.stamp) {
		return nil
	}
	return c.wants(h.key)
}

// ours deals with a record that the other side does not have.
func (c *exchange) ours(key []byte, r *vnodes.Record) error {
	c.tally.Compared++
	if r.Deleted() || c.tooRecent(r.Stamp) {
		return nil
	}
	return c.gives(key, r)
}

// tooRecent reports and counts a record that may still be in flight. A record stamped far in
// the future has no known age, and is copied at once.
func (c *exchange) tooRecent(stamps ...vnodes.Stamp) bool {
	for _, s := range stamps {
		if c.pulls == nil && s.Time >= c.young && s.Time-c.young < clock.Span(c.comparer.Config.SettleTime+clock.FarAhead) {
			c.tally.young++
			return true
		}
	}
	return false
}

// both handles a key that both sides have. The newer record is copied; with a Merger, each
// side gets the other's.
func (c *exchange) both(key []byte, r *vnodes.Record, h *head) error {
	c.tally.Compared++
	own := headOf(key, r)
	if own.hash == h.hash || own.deleted() && h.deleted() || c.tooRecent(own.stamp, h.stamp) {
		return nil
	}
	order := own.stamp.Compare(h.stamp)
	merges := c.side.svc.Merger != nil || order == 0
	if merges || order > 0 {
		if err := c.gives(key, r); err != nil {
			return err
		}
	}
	if merges || order < 0 {
		return c.wants(h.key)
	}
	return nil
}

func (c *exchange) gives(key []byte, r *vnodes.Record) error {
	if c.pulls != nil {
		return nil
	}
	ok := c.out.Add(key, *r)
	if !ok {
		return c.out.End() // has the error
	}
	return nil
}

// send sends a chunk of this side's records.
func (c *exchange) send(o *transfer.Chunker) error {
	c.moves()
	if err := c.side.still(); err != nil {
		return err
	}
	if err := c.pipe.Chunk(c.side.svc.ID, 0, o.Body()); err != nil {
		return err
	}
	c.tally.Sent += int64(o.Records)
	c.d.Count(o.Records, o.Bytes)
	c.comparer.rate.Pass(c.comparer.Ctx, o.Bytes)
	if c.pulls == nil {
		c.comparer.Pacer.Out.Pass(c.comparer.Ctx, o.Bytes)
	}
	return nil
}

// scanFunc is the type of Store.Ascend.
type scanFunc = func(from []byte, fn scan.Visit) error

// scan returns the Ascend of v's store, as bulk work unless requests wait for it.
func (cp *comparer) scan(v *slot.Vnode, urgent bool) scanFunc {
	if urgent {
		return v.Store.Ascend
	}
	return func(from []byte, fn scan.Visit) error {
		s := scan.Scan{Pacer: cp.Pacer, From: from, Take: fn, Blocks: true}
		return s.Run(cp.Ctx, budgeted{cp.Ctx, v.Store})
	}
}

// budgeted is the records of a store, at the pace of the background budget.
type budgeted struct {
	ctx   context.Context
	store *slotstore.Store
}

func (b budgeted) Ascend(from []byte, fn scan.Visit) error {
	return b.store.BackgroundAscend(b.ctx, from, fn)
}

func (c *exchange) wants(key []byte) error {
	if c.pulls != nil && !c.pulls(key) {
		return nil
	}
	c.want = append(c.want, bytes.Clone(key))
	if len(c.want) < fetchAtOnce {
		return nil
	}
	return c.fetch()
}

// fetch merges the records that are wanted here.
func (c *exchange) fetch() error {
	for len(c.want) > 0 {
		c.moves()
		b, err := c.ask(appendKeys([]byte{askRecords}, c.want))
		if err != nil {
			return err
		}
		done, writes, err := parseRecords(b)
		if err != nil || done < 1 || done > len(c.want) {
			return wire.Errorf(wire.BadRequest, "%d of %d records: %v", done, len(c.want), err)
		}
		if err := mergeTrusted(c.comparer.Env, c.side.v, slot.FromReplica, writes); err != nil {
			return err
		}
		c.tally.Received += int64(len(writes))
		c.d.Moved(writes)
		c.want = c.want[done:]
	}
	c.want = nil
	return nil
}

// moves lists the comparison among the transfers when its first record moves.
func (c *exchange) moves() {
	if c.tally.Moved() == 0 {
		c.comparer.Jobs.Show(c.d)
	}
}

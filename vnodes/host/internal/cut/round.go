package cut

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/lack"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/clock"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

const (
	cutTries    = 3
	trustTime   = 200 * time.Millisecond // how long a round waits for a lagging replica whose tail would save the scan of a partition
	slowTime    = time.Minute            // the longest that a round waits for running handlers
	flushEvery  = time.Second
	settleEvery = 5 * time.Minute // Result.Position rises in steps of this length, unless a GC watermark holds it lower
)

// Request asks for a round: one collection of all that was written since the reader (a backup or the archiver) stored
// its last round. Nodes keep those writes in memory, in a tail for each slot (partition of a service).
type Request struct {
	Follower
	// Cut demands a consistent result, in which no transaction or delivery of messages is half done. The round fails if
	// it finds no such moment.
	Cut bool
	// Scope says whether the round may leave out services that are in trouble, and which services some nodes do not
	// run.
	Scope lack.Scope
	// Reread scans the stored records of a partition whose tails are lost. It must emit at least those that are newer
	// than the reader's last Position. If it is nil, the round lists such partitions in Result.Lost, and the reader
	// must scan them itself before its final round.
	Reread func(service string, p ring.Partition, emit func(*wire.Item) error) error
	// Emit receives the changed records, including tombstones. An item is valid only during the call. For a backup it
	// gets only strongly consistent records, since no others take part in transactions or messages.
	Emit func(service string, p ring.Partition, it *wire.Item) error

	// Value is unused, and exists only to satisfy the compatibility check. In release 6 Request.Value was an ambiguous
	// selector, which apidiff counts as a released field.
	Value []lack.LeftOut
}

// Result describes a round.
type Result struct {
	Token string
	Begun time.Time // the round has every write that was acknowledged before this time
	Fixed time.Time // the round has no write that was made after this time
	// Stamped is what the clock that timestamps writes showed at Fixed, if it was ahead of the cluster's time.
	// Otherwise it is zero.
	Stamped time.Time
	// Position is a timestamp of writes. Once the round is stored, the reader has every record with an earlier one.
	Position  uint64
	Positions *lack.Positions // the position of each service; nil if Position holds for all alike
	Lost      []Partition

	LeftOut []lack.LeftOut `json:"lacks,omitempty"` // the services that the round lacks; Begun and Position do not hold for them
}

// Partition names a partition of a service.
type Partition struct {
	Service   string `json:"service"`
	Partition int    `json:"partition"`
}

// round is the state of the coordinator of one round. Only its goroutine uses it.
//
// It must show that there was one instant at which no spanning operation (a transaction, or a delivery of messages) was
// under way, without a common clock and without asking who leads. It does so by asking twice. All members have answered
// a poll before any is asked to mark, that is, to fix the end of its tails. So some instant lies between all the polls
// and all the marks. A slot is steady if it was quiescent (had no spanning operation) at the poll, and has taken no
// step of a spanning operation up to the mark. A read quorum intersects every majority that commits. So if a read
// quorum of every partition is steady, no operation was under way at that instant, and each is either wholly in the
// marked tails or not at all.
//
// One poll would not do, even one that finds every slot quiescent. Members answer at different times, so a whole
// transaction could run between two answers, and be in only the later member's tail.
//
// A failure can therefore only make a round fail or try again. The rest of the code is about finishing: it does without
// late members (quorum.go), waits for slow handlers (slow.go), and leaves out a service in trouble (leave.go).
type round struct {
	*Part
	*Request
	Result
	ctx      context.Context
	services []*service.Service
	ring     *ring.Ring
	running  sync.WaitGroup
	members  []*member // the nodes that still take part
	reports  map[ring.NodeID]*report
	flushed  time.Time

	out  map[*service.Service]*lack.LeftOut
	owed map[*service.Service]bool // the services whose records must be scanned, because an earlier round has lost their writes
}

// Round runs a round.
func (c *Part) Round(ctx context.Context, req *Request) (Result, error) {
	if c.slots.Ring().Epoch < c.Rings.Ring().Epoch {
		c.slots.Install()
	}
	r := &round{Part: c, Request: req, ctx: ctx, ring: c.slots.Ring(), Result: Result{Token: system.RequestIDs.Hex(16), Begun: c.Now()}}
	if err := r.findServices(); err != nil {
		return Result{}, err
	}
	defer r.invite()()
	o := &opening{Follower: req.Follower, Token: r.Token, Partitions: r.ring.Q()}
	position, positions := r.positions(o)
	if err := r.step(ask{Open: o, Step: stepPoll, Begin: true}); err != nil {
		return Result{}, err
	}
	if o.Settled == 0 || len(r.members) > len(c.Transfers.Others()) {
		r.Position = position
		r.Positions = positions
	}
	want, err := r.fix()
	if err == nil {
		err = r.unread(want)
	}
	if err == nil {
		err = r.collect(stepSend, want)
	}
	for _, svc := range r.services {
		if l := r.out[svc]; l != nil {
			r.LeftOut = append(r.LeftOut, *l)
		}
	}
	return r.Result, err
}

// End has the members that are up drop a reader's tails. The others drop them after readerIdle.
func (c *Part) End(ctx context.Context, id string) {
	c.dropReaders(func(rd *reader) bool { return rd.id == id })
	ctx, cancel := context.WithTimeout(ctx, c.Wait(time.Second, roundtrip.Stream))
	defer cancel()
	r := &round{Part: c, ctx: ctx}
	defer r.invite()()
	for _, m := range r.members[1:] {
		r.running.Go(func() { _, _ = m.ask(c, &ask{Open: &opening{Follower: Follower{ID: id}}, Step: stepEnd}) })
	}
	r.running.Wait()
}

// invite makes this node and the others that are up the round's members. dismiss ends their sessions.
func (r *round) invite() (dismiss func()) {
	for _, node := range slices.Concat([]ring.NodeID{r.Node}, r.Transfers.Others()) {
		if node == r.Node || r.Config.Up(node) {
			m := &member{node: node, patience: r.Wait(answerTime, roundtrip.Stream)}
			m.ctx, m.cancel = context.WithCancel(r.ctx)
			r.members = append(r.members, m)
		}
	}
	all := r.members
	return func() {
		for _, m := range all {
			m.cancel()
		}
		r.running.Wait()
		for _, m := range all {
			m.close()
		}
	}
}

// positions returns the position that holds for all services, and those of each if they differ.
func (r *round) positions(o *opening) (uint64, *lack.Positions) {
	settled := clock.Time(r.StampsAgo(clock.MaxAhead + r.Config.WatermarkLag).Truncate(settleEvery))
	of := func(service string) uint64 {
		return r.position(o, settled, func(p ring.Partition) (uint64, uint64) { return r.Config.ByService.Of(service, p) })
	}
	common := r.position(o, settled, r.Config.GCWatermarks.Watermark)
	if of(lack.Others) == common {
		return common, nil
	}
	return common, lack.NewPositions(r.Request.Services, of)
}

// position returns a timestamp below which every write has reached all its replicas. That is the lowest GC watermark
// (the time up to which a partition's replicas are known to agree), but at most settled. A partition with one replica
// has no watermark. If there is one, an archive's round sets o.Settled, which makes every member promise to give no
// further write a timestamp up to settled.
func (r *round) position(o *opening, settled uint64, watermarks func(ring.Partition) (watermark, reap uint64)) uint64 {
	lowest := settled
	for p := range ring.Partition(r.ring.Q()) {
		if len(r.ring.Assignments[p].Replicas) > 1 {
			watermark, _ := watermarks(p)
			lowest = min(lowest, watermark)
		} else if r.Archive != "" {
			o.Settled = settled
		}
	}
	return lowest
}

// fix has the members mark their tails, and tries again until a read quorum of every slot has marks that the round can use.
// It returns the status that a replica must have reported for its tail to be collected.
func (r *round) fix() (want status, err error) {
	const usable = readable | trusted | current
	var begun time.Time // when the first attempt to mark began
	for try := 1; ; try++ {
		if err := r.awaitUsable(); err != nil {
			return 0, err
		}
		if begun.IsZero() {
			begun = time.Now()
		}
		patience := begun.Add(r.patience())
		var lacking []int
		var busy blame
		want = usable
		if r.Cut {
			want |= steady
			lacking, busy, err = r.markBetweenSlowHandlers(want, begun.Add(shortHoldsTime))
		} else {
			lacking, err = r.mark(want)
		}
		if err != nil || len(lacking) == 0 {
			return want, err
		}
		patient := time.Now().Before(patience)
		progress := r.leaveOutBusy(busy, patient)
		worthWaiting := r.slow() || r.longestHandler(r.involved(lacking)) > 0 || r.canLeaveOut()
		switch {
		case progress, patient && worthWaiting:
			try--
		case try == cutTries:
			return 0, r.noCut(lacking[0], usable)
		}
		if err := r.step(ask{Step: stepPoll}); err != nil { // a poll without Hold releases the waiting operations
			return 0, err
		}
		// Wait for the slow timers and messages that are running. The members begin no further ones meanwhile.
		if err := r.poll(false, time.Until(patience), func() (bool, error) { return !r.slow() || len(r.out) > 0, nil }); err != nil {
			return 0, err
		}
		if !system.Sleep(r.ctx, r.hold.limit()) {
			return 0, r.ctx.Err()
		}
		if err := r.begin(); err != nil {
			return 0, err
		}
	}
}

// slow reports whether a member is running a slow timer or message.
func (r *round) slow() bool {
	for _, s := range r.reports {
		if s.Slow {
			return true
		}
	}
	return false
}

// begin makes the round include all that has been acknowledged by now.
func (r *round) begin() error {
	r.Begun = r.Now()
	return r.step(ask{Step: stepPoll, Begin: true})
}

// poll asks the members for their status again and again, until done returns true or limit has passed. With hold, they
// make new transactions and deliveries wait meanwhile.
func (r *round) poll(hold bool, limit time.Duration, done func() (bool, error)) error {
	end := time.Now().Add(limit)
	wait := system.Backoff{First: 2 * time.Millisecond, Limit: 100 * time.Millisecond}
	if hold { // poll faster, since callers' operations are being held
		wait.Limit = 10 * time.Millisecond
	}
	for {
		if ok, err := done(); ok || err != nil || time.Now().After(end) {
			return err
		}
		if !wait.Sleep(r.ctx) {
			return r.ctx.Err()
		}
		if err := r.step(ask{Step: stepPoll, Hold: hold}); err != nil {
			return err
		}
	}
}

// awaitUsable waits until a read quorum of every slot has applied what was acknowledged before the round. Where too few
// of those replicas have a trusted tail (one that leaves no gap after what the reader has), it has the partition's
// records scanned instead.
func (r *round) awaitUsable() error {
	begun := time.Now()
	err := r.poll(false, r.replicaTime(), func() (bool, error) {
		if err := r.leaveOutHopeless(); err != nil {
			return false, err
		}
		return len(r.lacking(readable|current)) == 0 && (time.Since(begun) > r.Wait(trustTime, roundtrip.Call) || !r.mayGainTrust()), nil
	})
	if err != nil {
		return err
	}
	for _, i := range r.lacking(readable | current) {
		if svc, _ := r.slot(i); !r.skips(i) {
			left := r.leaveOut(svc, r.whyUnreadable(i))
			if !left {
				return wire.Errorf(wire.Unavailable, "%s: see ringcore cluster status", r.whyUnreadable(i))
			}
		}
	}
	lost := r.toReread()
	if len(lost) == 0 {
		return nil
	}
	if err := r.step(ask{Step: stepReread, Slots: lost}); err != nil {
		return err
	}
	if err := r.reread(lost); err != nil || r.Reread == nil {
		return err
	}
	if err := r.begin(); err != nil {
		return err
	}
	return r.poll(false, r.Wait(answerTime, failoverTrips), func() (bool, error) { return len(r.lacking(readable|trusted|current)) == 0, nil })
}

// mayGainTrust reports whether a short wait may save the scan of a partition: too few of its replicas have a usable
// tail, but one that has answered is still applying its log.
func (r *round) mayGainTrust() bool {
	return slices.ContainsFunc(r.lacking(readable|trusted|current), func(i int) bool {
		svc, p := r.slot(i)
		return slices.ContainsFunc(svc.Members(r.ring, p), func(x ring.Replica) bool {
			s := r.reports[x.Node]
			return s != nil && s.Slots[i]&current == 0
		})
	})
}

// reread scans the stored records of slots, or lists them in Lost if the request has no Reread. A scan may take so long
// that the tails would run out of memory, so it collects and empties them every flushEvery.
func (r *round) reread(slots []int) error {
	if r.Reread != nil {
		r.Log.Info("reading records for the archive, since their changes are not known", "items", len(slots))
	}
	r.flushed = time.Now()
	for _, i := range slots {
		svc, p := r.slot(i)
		if r.Reread == nil {
			r.Lost = append(r.Lost, Partition{svc.Name, int(p)})
			continue
		}
		if r.skips(i) {
			continue
		}
		var failed error // an error of Emit or of a flush, which is no reason to leave the service out
		err := r.Reread(svc.Name, p, func(it *wire.Item) error {
			failed = r.Emit(svc.Name, p, it)
			if failed == nil {
				failed = r.flushIfDue()
			}
			return failed
		})
		if err != nil && failed == nil {
			err = r.readFailed(svc, err)
		}
		if err == nil {
			err = r.flushIfDue()
		}
		if err != nil {
			return err
		}
	}
	clear(r.owed)
	return nil
}

func (r *round) flushIfDue() error {
	if time.Since(r.flushed) < flushEvery {
		return nil
	}
	defer func() { r.flushed = time.Now() }()
	if err := r.step(ask{Step: stepMark}); err != nil {
		return err
	}
	return r.collect(stepFlush, readable)
}

// markQuiescent holds new spanning operations, polls until a read quorum of every slot has the status want, and then
// marks the tails. If the hold runs out first, it returns the slots that still lack such a quorum, and the services
// that were to blame at every poll. It returns early if givesUp says so.
func (r *round) markQuiescent(want status, givesUp func(lacking []int) bool) (lacking []int, busy blame, err error) {
	if err := r.step(ask{Step: stepPoll, Hold: true}); err != nil {
		return nil, nil, err
	}
	begun := time.Now()
	err = r.poll(true, r.hold.limit(), func() (_ bool, err error) {
		// Blame services only after ordinary operations have had time to end, and the members to detect stuck workers.
		if time.Since(begun) > r.Wait(holdTime/4, roundtrip.Transaction) {
			busy = busy.narrowed(r.blame(want))
			r.leaveOutStillBusy(busy)
		}
		lacking = r.lacking(want)
		if len(lacking) == 0 {
			lacking, err = r.mark(want)
		}
		return len(lacking) == 0 || givesUp(lacking), err
	})
	return lacking, busy, err
}

// mark has all members fix the end of their tails for this round. It returns the slots for which no read quorum had the
// status want at that moment.
func (r *round) mark(want status) (lacking []int, err error) {
	if err := r.step(ask{Step: stepMark}); err != nil {
		return nil, err
	}
	now := r.ReadTime()
	r.Fixed = now.Time
	if now.Lead() > 0 {
		r.Stamped = now.Stamps()
	}
	if r.Begun.After(r.Fixed) { // the clock was set back during the round
		r.Begun = r.Fixed
	}
	return r.lacking(want), nil
}

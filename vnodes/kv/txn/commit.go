package txn

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

const (
	lockTTL        = time.Second // of a first attempt; it at least doubles with each that turns out too slow
	cleanupTimeout = 2 * time.Second
)

var errExpired = wire.Errorf(wire.Unavailable, "the transaction held its locks for too long, and nothing was written: try again")

// Coordinator runs transactions through the calls of a node or a client.
type Coordinator struct {
	Ring func() *ring.Ring
	// Commands and Queries run calls to the key/value service concurrently. They call each serially,
	// and return when all have ended. A command must run at most once.
	Commands, Queries func(ctx context.Context, calls []wire.Call, each func(i int, reply []byte, err error))
	// Go runs cleanup that the caller need not wait for. It may drop it.
	Go func(func())
}

// Run executes parts atomically and returns the replies of each. No two parts may have the same bucket
// and partition. The error has the code Unmet if a watched key has changed.
func (c *Coordinator) Run(ctx context.Context, parts []codec.Part) ([][]codec.Reply, error) {
	switch {
	case len(parts) == 0:
		return nil, nil
	case len(parts) == 1 && !tooLarge(parts[0]):
		p := &parts[0]
		b, err := single(ctx, c.Commands, wire.Call{Bucket: p.Bucket, Key: p.Key, Body: p.Program.Command()})
		if err != nil {
			return nil, err
		}
		replies, err := p.Program.ParseReplies(b)
		return [][]codec.Reply{replies}, err
	}
	return c.twoPhase(ctx, parts, nil)
}

// twoPhase runs two-phase commit, and returns the replies of the last stage. next may be nil.
func (c *Coordinator) twoPhase(ctx context.Context, parts []codec.Part, next Stages) ([][]codec.Reply, error) {
	if slices.ContainsFunc(parts, tooLarge) {
		return nil, codec.ErrPartTooLarge
	}
	all := make([]participant, len(parts))
	r := c.Ring()
	for i := range parts {
		all[i] = participant{Part: &parts[i], partition: r.Locate(parts[i].Bucket, parts[i].Key), index: i}
	}
	slices.SortFunc(all, func(a, b participant) int {
		return cmp.Or(cmp.Compare(a.partition, b.partition), cmp.Compare(a.Bucket, b.Bucket))
	})
	for ttl := lockTTL; ; {
		began := time.Now()
		a := attempt{c, slices.Clone(all), ttl, next, make([][]codec.Reply, len(parts))}
		err := a.run(ctx)
		if err == nil {
			return a.replies, nil
		}
		if err != errExpired || ttl >= codec.MaxLockTTL { // not errors.Is, which compares codes
			return nil, err
		}
		ttl = min(max(2*ttl, time.Since(began)), codec.MaxLockTTL) // the same bytes will take as long again
	}
}

// tooLarge reports whether p may not fit a frame.
func tooLarge(p codec.Part) bool {
	const length = 4
	size := 0
	for _, w := range p.Program.Watches {
		size += length + len(w.Key) + wire.StampSize
	}
	for _, step := range p.Program.Steps {
		for _, arg := range step {
			size += length + len(arg)
		}
	}
	return size > codec.MaxPart
}

// single runs one call with send, which is Commands or Queries.
func single(ctx context.Context, send func(context.Context, []wire.Call, func(int, []byte, error)), call wire.Call) (reply []byte, err error) {
	send(ctx, []wire.Call{call}, func(_ int, b []byte, e error) { reply, err = b, e })
	return reply, err
}

// send sends cmd, a step after the prepare, for the lock of each of parts. If a bucket has turned quorum
// meanwhile, it reaches the lock as a Resolver does.
func (c *Coordinator) send(ctx context.Context, cmd codec.TxnCommand, parts []participant, each func(reply []byte, err error)) {
	if len(parts) == 0 {
		return
	}
	calls := make([]wire.Call, len(parts))
	for i, p := range parts {
		cmd.Lock = p.lock
		calls[i] = p.call(&cmd)
	}
	var refused []wire.Call
	c.Commands(ctx, calls, func(i int, reply []byte, err error) {
		if hasCode(err, wire.Refused) && parts[i].Bucket != "" {
			cmd.Lock = parts[i].lock
			refused = append(refused, c.holder(cmd.Lock).call(&cmd))
			return
		}
		each(reply, err)
	})
	if len(refused) > 0 {
		c.Commands(ctx, refused, func(_ int, reply []byte, err error) { each(reply, err) })
	}
}

// decide sends an OpCommit or OpAbort for the primary lock.
func (c *Coordinator) decide(ctx context.Context, cmd codec.TxnCommand, primary participant) (d codec.Decision, err error) {
	c.send(ctx, cmd, []participant{primary}, func(reply []byte, e error) {
		err = e
		if err == nil {
			d, err = codec.ParseDecision(reply)
		}
	})
	return d, err
}

// end sends op, OpApply or OpDiscard, to those of parts that hold a lock.
func (c *Coordinator) end(ctx context.Context, op codec.Op, parts ...participant) (err error) {
	parts = slices.DeleteFunc(slices.Clone(parts), func(p participant) bool { return !p.locked() })
	c.send(ctx, codec.TxnCommand{Op: op}, parts, func(_ []byte, e error) { err = cmp.Or(err, e) })
	return err
}

// discard removes the locks of parts in the background. What it misses is left to a Resolver.
func (c *Coordinator) discard(ctx context.Context, parts ...participant) {
	parts = slices.Clone(parts)
	for i, p := range parts {
		parts[i].Part = &codec.Part{Bucket: p.Bucket, Key: slices.Clone(p.Key)} // the caller may reuse its keys
	}
	c.Go(func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
		defer cancel()
		_ = c.end(ctx, codec.OpDiscard, parts...)
	})
}

// participant is a part during two-phase commit.
type participant struct {
	*codec.Part
	partition ring.Partition
	index     int          // among the caller's parts
	lock      codec.LockID // zero until it is prepared
}

func (p participant) locked() bool { return p.lock != codec.LockID{} }

// call addresses cmd to p. Only the steps that write keys wait for the quorum that the caller or the bucket
// asks for: a prepare that missed it would take a lock, and reply an error instead of the lock's id.
func (p participant) call(cmd *codec.TxnCommand) wire.Call {
	call := wire.Call{Bucket: p.Bucket, Key: p.Key, Body: codec.AppendTxnCommand(nil, cmd)}
	if cmd.Op != codec.OpCommit && cmd.Op != codec.OpApply {
		call.Quorum = wire.QuorumMajority
		call.Primary = wire.QuorumMajority
	}
	return call
}

// attempt is one run of two-phase commit.
type attempt struct {
	*Coordinator
	parts   []participant // in lock order; the first holds the primary lock
	ttl     time.Duration
	next    Stages          // may be nil
	replies [][]codec.Reply // to the last stage, in the caller's order
}

func (a *attempt) run(ctx context.Context) error {
	err := a.prepareAll(ctx)
	if err == nil {
		err = a.extendAll(ctx)
	}
	if err := cmp.Or(err, ctx.Err()); err != nil {
		a.discard(ctx, a.parts...)
		return notCommitted(err)
	}
	primary := a.parts[0]
	others := a.parts[1:]
	commit := codec.TxnCommand{Op: codec.OpCommit}
	for _, p := range others {
		commit.Others = append(commit.Others, p.lock)
	}
	// This is the commit point. The primary's log orders it against any abort, and the first of the two wins.
	d, failed := a.decide(ctx, commit, primary)
	if failed != nil { // it may have run, or may still: an abort settles that
		if d, err = a.decide(ctx, codec.TxnCommand{Op: codec.OpAbort}, primary); err != nil {
			return inDoubt(failed)
		}
	}
	if d.State == codec.TxnCommitted {
		// Listings and backups ignore locks, so the caller waits for this. If it fails, a Resolver does it.
		err := a.end(ctx, codec.OpApply, others...)
		if err == nil {
			// The primary holds the only record of the commit. It goes last, because a lock that finds no record is
			// taken for aborted.
			a.discard(ctx, primary)
		}
		return missedQuorum(failed, err)
	}
	a.discard(ctx, others...)
	switch {
	case failed == nil:
		return errExpired
	case d.State == codec.TxnAborted:
		return notCommitted(failed)
	}
	return inDoubt(failed)
}

// prepareAll locks all parts. It never waits for a lock while it holds a later one, so transactions
// cannot deadlock.
func (a *attempt) prepareAll(ctx context.Context) error {
	if err := a.prepare(ctx, a.parts[:1]); err != nil {
		return err
	}
	if err := a.prepare(ctx, a.parts[1:]); !hasCode(err, wire.Conflict) {
		return err
	}
	rest := a.parts[slices.IndexFunc(a.parts, func(p participant) bool { return !p.locked() }):]
	err := a.end(ctx, codec.OpDiscard, rest...)
	for i := 0; i < len(rest) && err == nil; i++ {
		err = a.prepare(ctx, rest[i:i+1])
	}
	return err
}

// prepare locks parts concurrently. Only a single part waits for other transactions.
func (a *attempt) prepare(ctx context.Context, parts []participant) (failed error) {
	calls := make([]wire.Call, len(parts))
	for i, p := range parts {
		calls[i] = p.call(&codec.TxnCommand{
			Op: codec.OpPrepare, Lock: a.parts[0].lock, TTL: a.ttl, Wait: len(parts) == 1, Program: p.Program,
		})
	}
	a.Commands(ctx, calls, func(i int, reply []byte, err error) {
		if err == nil {
			parts[i].lock, a.replies[parts[i].index], err = parts[i].Program.ParsePrepared(reply)
		}
		if err != nil && (failed == nil || hasCode(failed, wire.Conflict)) {
			failed = err
		}
	})
	return failed
}

// notCommitted turns the failure of a step into that of a transaction that certainly wrote nothing.
func notCommitted(err error) error {
	if hasCode(err, wire.Maybe, wire.QuorumNotMet, wire.Deadline) {
		return wire.Errorf(wire.Unavailable, "the transaction was aborted and wrote nothing, because a step failed: %v", err)
	}
	return err
}

// missedQuorum returns the error of a committed transaction whose steps ended with errs. There is one only
// if its writes are on fewer replicas than were asked for.
func missedQuorum(errs ...error) error {
	for _, err := range errs {
		if hasCode(err, wire.QuorumNotMet) {
			return wire.Errorf(wire.QuorumNotMet, "the transaction is committed, but too few replicas have confirmed its writes: %v", err)
		}
	}
	return nil
}

func inDoubt(err error) error {
	return wire.Errorf(wire.Maybe, "the transaction takes effect entirely or not at all, but its commit was not confirmed: %v", err)
}

func hasCode(err error, codes ...wire.Code) bool {
	e, ok := errors.AsType[*wire.Error](err)
	return ok && slices.Contains(codes, e.Code)
}

// Stages continues a transaction whose parts are locked. It is given each part's replies to a stage, and
// returns each part's steps of the next, or nil to commit. Stage 0 is the parts' programs; a transaction
// that is tried again begins with it anew.
type Stages func(stage int, replies [][]codec.Reply) ([][]codec.Step, error)

// RunStages is Run for a transaction in which the steps of one part depend on the replies of another.
// The programs should lock the keys of all stages, since later ones cannot wait for a lock. It needs
// version 2 of codec.ProgramCapability.
func (c *Coordinator) RunStages(ctx context.Context, parts []codec.Part, next Stages) error {
	_, err := c.twoPhase(ctx, parts, next)
	return err
}

// extendAll runs the stages after the first.
func (a *attempt) extendAll(ctx context.Context) error {
	for stage := 0; a.next != nil; stage++ {
		steps, err := a.next(stage, a.replies)
		if err != nil || steps == nil {
			return err
		}
		a.replies = make([][]codec.Reply, len(a.parts))
		if err := a.extend(ctx, steps); err != nil {
			return err
		}
	}
	return nil
}

// extend adds steps to the locks of their parts.
func (a *attempt) extend(ctx context.Context, steps [][]codec.Step) (failed error) {
	var calls []wire.Call
	var indexes []int
	for _, p := range a.parts {
		program := codec.Program{Steps: steps[p.index]}
		if tooLarge(codec.Part{Program: program}) {
			return codec.ErrPartTooLarge
		}
		if len(program.Steps) > 0 {
			calls = append(calls, p.call(&codec.TxnCommand{Op: codec.OpExtend, Lock: p.lock, Program: program}))
			indexes = append(indexes, p.index)
		}
	}
	if len(calls) == 0 {
		return nil
	}
	a.Commands(ctx, calls, func(i int, reply []byte, err error) {
		if part := indexes[i]; err == nil {
			_, a.replies[part], err = (&codec.Program{Steps: steps[part]}).ParsePrepared(reply)
		}
		if err != nil && (failed == nil || hasCode(failed, wire.Conflict)) {
			failed = err
		}
	})
	if hasCode(failed, wire.Conflict) { // a lock is gone, or another transaction holds a further key
		return errExpired
	}
	return failed
}

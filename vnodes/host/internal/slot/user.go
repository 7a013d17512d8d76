package slot

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// instance is the value of the user's type that serves a vnode. Its fields may cache records, so it is
// replaced once the records differ from what its own commands have written. That happens at the next
// request that depends on it: a command, or a read for which Tx.Exact is true.
type instance struct {
	user     atomic.Pointer[vnodes.Vnode] // swapped by the worker
	begun    atomic.Bool                  // user is open
	stale    atomic.Bool                  // user's fields may not match the records
	unled    atomic.Bool                  // user is a vnodes.Leader whose Lead has not returned
	unsynced atomic.Int32                 // not 0 while writes from before user was made are not durable

	answerer atomic.Pointer[answerer] // user, for queries; nil until begun has been true

	life context.Context // that of Opened: it ends before Close; worker only

	served bool               // user has served requests; worker only
	cancel context.CancelFunc // ends life; worker only
	term   term               // worker only

	residence residence // worker only

	lanes calls.LaneCache // is reset whenever user's fields could be out of date; worker only

	unnamed atomic.Bool // the slot is known to lack hidden.NamedKey; is reset with lanes
	sampled atomic.Bool // see sampleSlots
}

// Changed is called before writes that no command of the user's vnode has made are stored.
func (v Turn) Changed(writes []storage.Write) {
	if len(writes) == 0 {
		return
	}
	v.lanes.Reset()
	v.unnamed.Store(false)
	inv, ok := (*v.user.Load()).(vnodes.Invalidator)
	if !ok || v.invalidate(inv, writes) != nil {
		v.MarkStale(Loss{Cause: RecordsChanged})
	}
}

// invalidate tells inv of the keys of writes.
func (v Turn) invalidate(inv vnodes.Invalidator, writes []storage.Write) (err error) {
	defer func() {
		if why := recover(); why != nil {
			err = v.env.Panicked(v.Service, v.ID.Partition, why)
		}
	}()
	for i := 0; i < len(writes) && err == nil; i++ {
		switch key := writes[i].Key; {
		case hidden.Is(key):
		case v.Service.Quick:
			inv.Invalidate(key)
		case v.Stale(): // it is about to be replaced, perhaps because it hangs
		default:
			err = v.callHook(v.env.Ctx, "Invalidate", key, func() error { inv.Invalidate(key); return nil }).Err
		}
	}
	return err
}

// MarkStale has the user's vnode replaced before the next request that depends on its fields. Its WhileLeading ends now.
func (v *Vnode) MarkStale(loss Loss) {
	v.stale.Store(true)
	if duty := v.Duty(); duty != nil {
		duty.Outdated(loss)
	}
}

// Retire is MarkStale for a user's vnode that is still sound. Its WhileLeading resigns first.
func (v *Vnode) Retire(cause Cause) {
	if duty := v.Duty(); duty != nil {
		duty.Retire(cause)
		return
	}
	v.MarkStale(Loss{Cause: cause})
}

// Stale reports whether that is pending.
func (v *Vnode) Stale() bool { return v.stale.Load() }

// outdated reports whether the worker must call refresh before the user's vnode serves.
func (v *Vnode) outdated() bool { return v.stale.Load() || v.unled.Load() || v.unsynced.Load() > 0 }

// needsCurrent reports whether the reply to r must reflect every change of the records.
func (v *Vnode) needsCurrent(r *wire.Request) bool {
	if r.Exact {
		return r.Op != wire.OpRead || !r.Call.Stale()
	}
	return r.Op == wire.OpCommand || v.sole()
}

// refreshFor makes the user's vnode ready to serve r. If it reports false, r has been answered or
// queued.
func (v Turn) refreshFor(r *wire.Request) bool {
	if !v.outdated() || !v.needsCurrent(r) {
		return true
	}
	if v.inbox.Borrowed() { // hooks may block, and the connection's cork would hold back a sync
		v.enqueue(r)
		return false
	}
	err := v.refresh(r.Op != wire.OpCommand)
	if err == nil && r.Op != wire.OpBarrier { // a failing Lead must not keep the partition from moving
		err = v.lead()
	}
	if err != nil {
		v.env.FailErr(r, err)
		return false
	}
	return true
}

// refresh replaces the user's vnode if it is stale. Reads see only durable records, so for one of
// those it also waits for earlier writes.
func (v Turn) refresh(read bool) error {
	if v.stale.Load() {
		if err := v.renew(); err != nil {
			return err
		}
	}
	if read {
		v.awaitEarlierWrites()
	}
	return nil
}

// awaitEarlierWrites waits until the writes from before the user's vnode was made are durable or have
// failed.
func (v Turn) awaitEarlierWrites() {
	if v.unsynced.Load() > 0 {
		_ = v.Store.Sync() // each write's own caller gets the error
	}
}

// renew closes the user's vnode, which is stale, and opens a new one.
func (v Turn) renew() error {
	v.unsynced.Add(1)
	v.stale.Store(false)
	v.lanes.Reset()
	v.unnamed.Store(false)
	if l := v.Log(); l != nil {
		l.UserReplaced(v)
	}
	v.closeUser()
	err := v.openUser()
	v.Store.Append(nil, func(error) { v.unsynced.Add(-1) }) // last: until here, a query could meet the old one
	return err
}

// openUser makes and opens the user's vnode. If that fails, the slot is lost.
func (v Turn) openUser() error {
	v.served = false
	life, cancel := context.WithCancel(v.env.Ctx)
	v.life = life
	v.cancel = cancel
	user, err := v.newUser()
	if o, ok := user.(vnodes.Opener); ok {
		err = v.callHook(life, "Opened", nil, func() error { return o.Opened(life) }).Err
	}
	v.user.Store(&user)
	_, leads := user.(vnodes.Leader)
	v.unled.Store(leads)
	by := &answerer{user: user, ctx: v.table.queries.Context()}
	if _, closes := user.(vnodes.Closer); closes {
		by.ctx = life
	}
	v.answerer.Store(by)
	defer v.begun.Store(true)
	if err == nil {
		return nil
	}
	reason := fmt.Sprintf("partition %d of service %s did not open: %v", v.ID.Partition, v.Service.Name, err)
	v.env.Log.Error("vnode did not open", "service", v.Service.Name, "partition", v.ID.Partition, "err", err)
	if v.ID.Fallback == "" {
		v.table.Update(v.ID, func(s *State) { s.Lost = reason })
		v.warnOfOpened(err)
	}
	v.SetGate(Gate{Phase: admission.Lost, Gen: v.Gate().Gen, Reason: reason})
	return wire.Errorf(wire.Unavailable, "%s", reason)
}

// newUser calls the service's New.
func (v Turn) newUser() (vnodes.Vnode, error) {
	var made vnodes.Vnode
	err := v.callHook(v.env.Ctx, "New", nil, func() error {
		made = v.Service.New(v.ID.Partition)
		if made == nil {
			return errors.New("the service's New made no vnode")
		}
		return nil
	}).Err
	if err != nil {
		return unmade{}, err
	}
	return made, nil
}

// closeUser ends the context of the user's vnode, and closes it. Its duty has been told why. Its pooled queries run on, unless
// it is a Closer, which is promised that they have ended.
func (v Turn) closeUser() {
	v.begun.Store(false)
	v.cancel()
	v.term.end()
	if duty := v.Duty(); duty != nil {
		duty.AwaitReturn() // it may use what Close releases, or what the next Lead rebuilds
	}
	v.dismissAllResidents()
	by := v.answerer.Load()
	c, closes := by.user.(vnodes.Closer)
	if closes || v.Service.Quick {
		by.queries.Lock()
	} else {
		by.queries.Refuse()
	}
	if closes {
		v.hook(v.life, "Close", c.Close) // it may wait for a handler that was abandoned, so it gets little time
	}
}

// unmade stands in for a user's vnode that could not be made.
type unmade struct{}

var errUnmade = errors.New("the service made no vnode")

func (unmade) Command(*vnodes.Tx, []byte) ([]byte, error) { return nil, errUnmade }

func (unmade) Query(*vnodes.Tx, []byte) ([]byte, error) { return nil, errUnmade }

func (unmade) Cover(*vnodes.Tx, []byte, func(vnodes.Item) error) error { return errUnmade }

// call runs a user's function; a panic becomes an error and is logged.
func (v *Vnode) call(fn func() ([]byte, error)) (reply []byte, err error) {
	return v.env.Guard(v.Service, v.ID.Partition, fn)
}

// hook calls one of the user's hooks that have nothing to decide.
func (v *Vnode) hook(ctx context.Context, name string, fn func() error) {
	if err := v.runHook(ctx, name, fn).Err; err != nil {
		v.env.Log.Warn("vnode's hook failed", "kind", name, "service", v.Service.Name, "partition", v.ID.Partition, "err", err)
	}
}

// runHook calls a hook of the user's vnode, which is replaced if that hangs.
func (v *Vnode) runHook(ctx context.Context, name string, fn func() error) contain.Result {
	result := v.callHook(ctx, name, nil, fn)
	if result.Failure != nil && ctx.Err() == nil {
		v.MarkStale(Loss{Cause: Hung, Err: result.Failure})
	}
	return result
}

// TellHandoff tells the user's vnode how a handoff has ended.
func (v Turn) TellHandoff(to ring.NodeID, committed bool) {
	user := *v.user.Load()
	if f, ok := user.(vnodes.HandoffFinisher); ok && committed {
		v.hook(v.env.Ctx, "HandoffFinished", func() error { f.HandoffFinished(to); return nil })
	}
	if c, ok := user.(vnodes.HandoffCanceller); ok && !committed {
		v.hook(v.env.Ctx, "HandoffCancelled", func() error { c.HandoffCancelled(to); return nil })
	}
}

// HandoffStarting asks the user's vnode whether its state may move to another node now.
func (v *Vnode) HandoffStarting(to ring.NodeID) error {
	if _, ok := v.Service.Proto.(vnodes.HandoffStarter); !ok {
		return nil
	}
	var err error
	ran := v.Do(func(v Turn) {
		if starter, ok := (*v.user.Load()).(vnodes.HandoffStarter); ok {
			result := v.runHook(v.env.Ctx, "HandoffStarting", func() error { return starter.HandoffStarting(to) })
			if result.Failure == nil { // one that hangs has not refused
				err = result.Err
			}
		}
	})
	if !ran {
		return storage.ErrClosed
	}
	if err != nil {
		return fmt.Errorf("service %s refuses for now: %w", v.Service.Name, err)
	}
	return nil
}

// User returns the value of the user's type that serves the vnode now.
func (v *Vnode) User() vnodes.Vnode { return *v.user.Load() }

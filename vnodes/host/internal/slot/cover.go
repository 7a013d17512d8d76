package slot

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/internal/services/covering"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// OpenForCover returns a slot's vnode once its gate admits the coverage call c.
func (t *Table) OpenForCover(ctx context.Context, svc *service.Service, c *wire.CoverCall) (*Vnode, error) {
	kind := admission.Cover
	if c.Fold {
		kind = admission.Fold
	}
	for fetched := false; ; {
		v, err := t.Open(svc, ring.Partition(c.Partition), c.Gen)
		if v != nil && v.doubted() {
			if err := v.Await(ctx, Turn.applyDoubts); err != nil {
				return nil, err
			}
		}
		verdict := admission.Verdict{Action: admission.FetchRing}
		if err == nil {
			verdict = v.DecidePlanned(kind, c.Gen)
		} else if e := env.AsError(err); e.Code != wire.Behind {
			e.Epoch = t.Epoch()
			return nil, e
		}
		switch {
		case verdict.Runs() && v.begun.Load():
			if err := v.Check(); err != nil { // opens the file, if nobody has yet
				return nil, env.AsError(err)
			}
			return v, nil
		case verdict.Runs(): // the user's vnode is being opened
		case verdict.Action == admission.FetchRing && !fetched:
			fetched = true
			if err := t.Fetch(ctx, ring.Epoch(c.Epoch)); err != nil {
				return nil, &wire.Error{Code: wire.Behind, Message: err.Error(), Epoch: t.Epoch()}
			}
		default:
			e := env.AsError(verdict.Err())
			e.Epoch = t.Epoch()
			return nil, e
		}
		if v != nil {
			if err := v.Idle(ctx); err != nil {
				return nil, err
			}
		}
	}
}

// Freshness says how a slot's records compare with its partition's log.
type Freshness int

// The values of Freshness.
const (
	MayLag     Freshness = iota // they may lack committed writes, which another replica may have
	Leaderless                  // likewise, and the replica has found no leader
	CaughtUp                    // they hold all that the log has committed
)

// Cover answers a coverage call.
func (v *Vnode) Cover(ctx context.Context, c *wire.CoverCall, freshness Freshness, emit func(*wire.Item) error) (err error) {
	tx := &coverTx{ctx: ctx, freshness: freshness}
	tx.v = v
	if verdict := v.DecideByRole(admission.Cover); !verdict.Runs() {
		err = verdict.Err()
	} else if calls.IsListing(c.Body) {
		err = tx.listCalls(c, emit)
	} else {
		coverer := v.Service.Proto
		if c.For == "" {
			if coverer, err = v.coverer(ctx, tx.Exact()); err != nil {
				return env.AsError(err)
			}
		}
		err = tx.run(coverer, c, emit)
	}
	switch {
	case errors.Is(tx.err(), storage.ErrClosed):
		return &wire.Error{Code: wire.Moved, Epoch: v.env.Epoch()}
	case tx.err() != nil:
		return env.AsError(tx.err())
	}
	return v.EndCover(c, err)
}

// listCalls answers a listing of deferred calls. A listing reads only one replica, so a replica that may lack writes fails, and
// the query asks the next. Without a leader, the next probably cannot catch up either. The replica then lists what it has, after
// a mark that makes the listing incomplete.
func (t *coverTx) listCalls(c *wire.CoverCall, emit func(*wire.Item) error) error {
	switch {
	case c.For != "" || t.Exact():
	case t.freshness == Leaderless && len(c.After) == 0: // a query that has passed a key would skip the mark
		if err := emit(covering.StaleMark()); err != nil {
			return err
		}
	default:
		return wire.Errorf(wire.Unavailable, "this replica cannot catch up with a leader, and may lack deferred calls")
	}
	t.user()
	return t.calls().List(t.Ascend, c.Body, c.After, emit)
}

// EndCover returns the outcome of a coverage call whose reading has ended with err.
func (v *Vnode) EndCover(c *wire.CoverCall, err error) error {
	switch {
	case c.For == "" && !v.servesStill():
		return &wire.Error{Code: wire.Moved, Epoch: v.env.Epoch()} // what came so far was right; the end may be missing
	case err != nil:
		return env.AsError(err)
	}
	return nil
}

// run calls the user's Cover.
func (t *coverTx) run(coverer vnodes.Vnode, c *wire.CoverCall, emit func(*wire.Item) error) (err error) {
	t.user()
	scan := &scanning{visible: &t.visible}
	t.handle.Call().After = c.After
	t.handle.Call().Host = scan
	cover := func(user vnodes.Vnode, _ *vnodes.Tx, _ []byte) ([]byte, error) {
		return nil, t.callCover(user.(vnodes.Coverer), scan, c, emit)
	}
	if t.v.Service.Quick {
		_, err = t.trust(c.Body, coverer, cover)
	} else {
		_, err = t.contain(&contain.Call{Ctx: t.ctx, Kind: contain.Cover, Body: c.Body}, coverer, cover)
	}
	if errors.Is(err, service.ErrPanicked) {
		return fmt.Errorf("%w%s", err, scan.where())
	}
	return err
}

func (t *coverTx) callCover(coverer vnodes.Coverer, scan *scanning, c *wire.CoverCall, emit func(*wire.Item) error) error {
	var item vnodes.Item // one allocation for all
	var stopped error
	runner := t.runner()
	err := coverer.Cover((*vnodes.Tx)(&t.handle), t.handler.body, func(it vnodes.Item) error {
		defer runner.Leave(runner.Enter())
		if len(c.After) > 0 && bytes.Compare(it.Key, c.After) <= 0 {
			return nil
		}
		stopped = t.ctx.Err()
		if stopped == nil {
			item = it
			stopped = emit(&item)
		}
		return stopped
	})
	defer runner.Leave(runner.Enter())
	if stopped != nil {
		return err
	}
	return service.UserError(scan.explain(err))
}

// coverer returns the user's vnode for a coverage call, brought up to date if the call is exact.
func (v *Vnode) coverer(ctx context.Context, exact bool) (vnodes.Vnode, error) {
	if exact && v.outdated() || !v.begun.Load() {
		refreshed := make(chan error, 1)
		if err := v.Await(ctx, func(v Turn) {
			err := v.refresh(true)
			if err == nil && exact {
				err = v.lead()
			}
			refreshed <- err
		}); err != nil {
			return nil, err
		}
		if err := <-refreshed; err != nil {
			return nil, err
		}
	}
	return v.User(), nil
}

// Readable reports whether the slot has all that it has acknowledged, and would answer a coverage call at once.
func (v *Vnode) Readable() bool {
	if v.doubted() {
		v.Post(Turn.applyDoubts)
		return false
	}
	return v.May(admission.Fold) && v.begun.Load() && v.Check() == nil
}

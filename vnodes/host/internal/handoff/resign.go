package handoff

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
)

const resignPoll = 5 * time.Millisecond

// duties returns those of the slots that the session moves. Most services have none.
func (h *outbound) duties() (all []slot.Duty) {
	for _, x := range h.shares {
		if d := x.v.Duty(); d != nil {
			all = append(all, d)
		}
	}
	return all
}

// holdDuties keeps WhileLeading from starting in the slots that the session moves, until release.
func (h *outbound) holdDuties() (release func()) {
	var releases []func()
	for _, d := range h.duties() {
		releases = append(releases, d.Hold())
	}
	return func() {
		for _, release := range releases {
			release()
		}
	}
}

// awaitResignation has the running calls of WhileLeading return. Their slots serve meanwhile, and what they write follows
// with the tails.
func (h *outbound) awaitResignation(ctx context.Context) error {
	duties := h.duties()
	for heard := time.Now(); ; {
		duties = slices.DeleteFunc(duties, func(d slot.Duty) bool { return d.Resign(0) })
		if len(duties) == 0 {
			return nil
		}
		h.d.Enter("resigning") // the grace may be longer than a transfer may stand still
		if time.Since(heard) > env.StreamTimeout/3 {
			heard = time.Now()
			if err := h.send(ctx, h.shares[0].v, new(transfer.Chunker)); err != nil {
				return fmt.Errorf("keep the stream open: %w", err)
			}
		}
		if !system.Sleep(ctx, resignPoll) {
			return ctx.Err()
		}
	}
}

package control

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/services/runcalls"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
)

// idSearch adds the calls with certain IDs to a withdrawal.
type idSearch struct {
	w       *withdrawal
	c       *view.Cluster
	service string
	drop    bool
	missing map[string]bool
}

// find reads all pending calls last, since they may be millions. That also finds an item whose try has begun meanwhile.
// An error counts only if a call stays missing: a run that cannot be read must not hide the others' timers.
func (s *idSearch) find(ctx context.Context, ids []string) error {
	s.missing = make(map[string]bool)
	for _, id := range ids {
		s.missing[id] = true
	}
	var failed error
	allRead := true
	for _, search := range []func(context.Context) (bool, error){s.amongEarliest, s.amongParked, s.amongItems, s.amongPending} {
		complete, err := search(ctx)
		if len(s.missing) == 0 {
			return nil
		}
		failed = cmp.Or(failed, err)
		allRead = allRead && complete
	}
	switch {
	case failed != nil:
		return failed
	case !allRead:
		return errUnread(s.service)
	}
	return wire.Errorf(wire.NotFound, "service %s has no pending or parked call %.40q, so nothing was changed: it may have run, "+
		"or have got another id at its first failure; ringcore service pending %[1]s lists them", s.service, slices.Sorted(maps.Keys(s.missing))[0])
}

func (s *idSearch) amongEarliest(ctx context.Context) (complete bool, err error) {
	_, complete, err = s.c.EachEarliest(ctx, s.service, admin.DeferredQuery{}, s.takePending)
	return complete, err
}

func (s *idSearch) amongPending(ctx context.Context) (complete bool, _ error) {
	read, err := s.c.EachDeferred(ctx, s.service, admin.DeferredQuery{}, s.takePending)
	return read.Complete, err
}

func (s *idSearch) takePending(call *host.DeferredCall) {
	switch {
	case !s.missing[call.ID]:
	case s.drop:
		s.w.addDrop(s.c, s.service, call, call.Withdraw(s.drop, s.c.Meta.Ring()))
	default:
		s.w.add(call, call.Withdraw(s.drop, s.c.Meta.Ring()))
	}
	delete(s.missing, call.ID)
}

// amongParked finds the calls that have failed for good since the operator has listed them.
//
// No command is sent to park a call that is already parked, so the listing is the only evidence. A replica without a leader
// may list a call that has been retried since. So such a call counts only if the listing does not report its partition as missing.
func (s *idSearch) amongParked(ctx context.Context) (complete bool, _ error) {
	parkedIn := make(map[string]ring.Partition)
	read, err := s.c.EachDeferred(ctx, s.service, admin.DeferredQuery{Parked: true}, func(call *host.DeferredCall) {
		switch {
		case !s.missing[call.ID]:
		case s.drop:
			s.w.addDrop(s.c, s.service, call, call.Unpark(s.drop))
			delete(s.missing, call.ID)
		default:
			parkedIn[call.ID] = call.Partition()
		}
	})
	for id, p := range parkedIn {
		if !slices.Contains(read.Missing, p) {
			s.w.result.Calls++
			delete(s.missing, id)
		}
	}
	return read.Complete, err
}

var errItemParked = wire.Errorf(wire.Conflict, "an item of a batch cannot be parked between its tries, so nothing was changed: drop it, or pause the service")

func (s *idSearch) amongItems(ctx context.Context) (complete bool, _ error) {
	var refused error
	_, complete, err := s.c.EachItem(ctx, s.service, runcalls.Filter{IDs: s.missing, Limit: len(s.missing)}, func(key string, item *runcalls.Item) {
		if !s.drop {
			refused = errItemParked
			return
		}
		s.w.addItem(key, item)
		delete(s.missing, item.ID())
	})
	return complete, cmp.Or(refused, err)
}

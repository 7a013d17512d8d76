package metadata

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/ringcore/ringcore/internal/membercaps"
	"github.com/ringcore/ringcore/metadata/ring"
)

// An operator's order to pause or resume a service's deferred calls is an entry of Member.Caps:
//
//	calls:paused:NAME:EPOCH:SINCE   EPOCH is that of the State in which it was given, SINCE in seconds since 1970
//	calls:resumed:NAME:EPOCH:SINCE
//
// Each member repeats the latest order for every service: see membercaps.Orders.
const (
	orderPaused  = "paused"
	orderResumed = "resumed"
)

// PauseCapability marks the members that obey a pause.
const PauseCapability = "pause"

// pauseOrder is one such entry.
type pauseOrder struct {
	paused bool
	epoch  ring.Epoch
	since  int64
}

// Text implements membercaps.Order.
func (o pauseOrder) Text(service string) string {
	verb := orderResumed
	if o.paused {
		verb = orderPaused
	}
	return fmt.Sprintf("%s:%s:%d:%d", verb, service, o.epoch, o.since)
}

func parsePauseOrder(text string) (service string, o pauseOrder, ok bool) {
	fields := strings.Split(text, ":")
	if len(fields) != 4 || fields[0] != orderPaused && fields[0] != orderResumed {
		return "", o, false
	}
	epoch, badEpoch := strconv.ParseUint(fields[2], 10, 64)
	since, badSince := strconv.ParseInt(fields[3], 10, 64)
	return fields[1], pauseOrder{fields[0] == orderPaused, ring.Epoch(epoch), since}, badEpoch == nil && badSince == nil
}

// Later implements membercaps.Order.
func (o pauseOrder) Later(other pauseOrder) pauseOrder {
	if other.overrides(o) {
		return other
	}
	return o
}

// overrides reports whether o is the later order. Of two that were given at once, a pause wins.
func (o pauseOrder) overrides(other pauseOrder) bool {
	switch {
	case o.epoch != other.epoch:
		return o.epoch > other.epoch
	case o.paused != other.paused:
		return o.paused
	}
	return o.since > other.since
}

// pauseOrders returns the orders in force, by service. Those for a service end with its removal.
func (s *State) pauseOrders() membercaps.Orders[pauseOrder] {
	orders := make(membercaps.Orders[pauseOrder])
	for i := range s.Members {
		if m := &s.Members[i]; !m.Gone() {
			orders.Read(m.Caps, membercaps.Pause, parsePauseOrder)
		}
	}
	maps.DeleteFunc(orders, func(service string, o pauseOrder) bool { return o.epoch < s.Removed[service] })
	return orders
}

// Paused returns the services whose deferred calls an operator has paused, and since when.
func (s *State) Paused() map[string]time.Time {
	paused := make(map[string]time.Time)
	for service, o := range s.pauseOrders() {
		if o.paused {
			paused[service] = time.Unix(o.since, 0).UTC()
		}
	}
	return paused
}

// SetPaused pauses or resumes the deferred calls of a service. now is only shown to people.
func (s *Store) SetPaused(ctx context.Context, service string, paused bool, now time.Time) error {
	select {
	case s.announcing <- struct{}{}:
		defer func() { <-s.announcing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	// An order that was given in an outdated State is overridden. Its commit brings the State up to date.
	for {
		st := s.State()
		orders := st.pauseOrders()
		order := pauseOrder{paused, st.Epoch, now.Unix()}
		if earlier := orders[service]; paused && earlier.paused {
			order.since = earlier.since
		}
		orders[service] = order
		profile := s.profile()
		profile.Caps = membercaps.Pause.Replace(profile.Caps, orders.Texts())
		if err := s.Propose(ctx, Address(profile)); err != nil {
			return err
		}
		if s.State().pauseOrders()[service].paused == paused {
			return s.Persist() // else a restart would announce the orders of an earlier State
		}
	}
}

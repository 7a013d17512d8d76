package metadata

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
)

// An operator's order to pause or resume a service's deferred calls is an entry of Member.Caps:
//
//	calls:paused:NAME:EPOCH:SINCE   EPOCH is that of the State in which it was given, SINCE in seconds since 1970
//	calls:resumed:NAME:EPOCH:SINCE
//
// Every version stores such entries and older ones ignore them, so a pause does not prevent a rollback. A member can
// only write its own entries, and loses them when it leaves or is downgraded. So each repeats the latest order for
// every service, and that order is the one in force.
const (
	orderPrefix  = "calls:"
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

func isPauseOrder(claim string) bool { return strings.HasPrefix(claim, orderPrefix) }

func (o pauseOrder) claim(service string) string {
	verb := orderResumed
	if o.paused {
		verb = orderPaused
	}
	return fmt.Sprintf("%s%s:%s:%d:%d", orderPrefix, verb, service, o.epoch, o.since)
}

func parsePauseOrder(claim string) (service string, o pauseOrder, ok bool) {
	if !isPauseOrder(claim) {
		return "", o, false
	}
	fields := strings.Split(claim[len(orderPrefix):], ":")
	if len(fields) != 4 || fields[0] != orderPaused && fields[0] != orderResumed {
		return "", o, false
	}
	epoch, badEpoch := strconv.ParseUint(fields[2], 10, 64)
	since, badSince := strconv.ParseInt(fields[3], 10, 64)
	return fields[1], pauseOrder{fields[0] == orderPaused, ring.Epoch(epoch), since}, badEpoch == nil && badSince == nil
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
func (s *State) pauseOrders() map[string]pauseOrder {
	orders := make(map[string]pauseOrder)
	for i := range s.Members {
		if s.Members[i].Gone() {
			continue
		}
		for _, claim := range s.Members[i].Caps {
			service, o, ok := parsePauseOrder(claim)
			if ok && o.epoch >= s.Removed[service] && o.overrides(orders[service]) {
				orders[service] = o
			}
		}
	}
	return orders
}

// setPauseOrders replaces the orders that m repeats.
func (m *Member) setPauseOrders(orders map[string]pauseOrder) {
	m.Caps = slices.DeleteFunc(slices.Clone(m.Caps), isPauseOrder)
	for _, service := range slices.Sorted(maps.Keys(orders)) {
		m.Caps = append(m.Caps, orders[service].claim(service))
	}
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
		profile.setPauseOrders(orders)
		if err := s.Propose(ctx, Address(profile)); err != nil {
			return err
		}
		if s.State().pauseOrders()[service].paused == paused {
			return s.Persist() // else a restart would announce the orders of an earlier State
		}
	}
}

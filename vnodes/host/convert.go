package host

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/exact"
	"github.com/ringcore/ringcore/vnodes/host/internal/repair"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// convertAtOnce limits the slots that are converted concurrently. They mostly wait for elections.
const convertAtOnce = 32

// A conversion brings this node's slots up to date after a bucket's mode or a service's replica count has
// changed. Each mode leaves acknowledged writes where the other does not look: an exact write may be only
// in the log, and a quorum write may be missing on the next leader. So a slot holds the affected requests
// until it has applied the log and merged the other replicas' records.
//
// Nothing is journaled. A node that restarts before the metadata lists it as done starts over.

// Convert converts all slots, and returns the Policy.Changed that they have reached. After an error, call it
// again: it skips the slots that are done. Calls must not overlap.
func (m *Manager) Convert(ctx context.Context) (ring.Epoch, error) {
	m.slots.Install()
	r := m.slots.Ring()
	if r.Epoch == 0 {
		return 0, errors.New("no ring is installed yet")
	}
	return r.Policy.Changed, m.convertAll(ctx, r)
}

// conversion is what the slots of one service must do.
type conversion struct {
	svc     *service.Service
	ring    *ring.Ring
	catchUp bool                                        // apply the committed log
	pulls   func(key []byte) bool                       // merge these records of the other replicas; nil for none
	hinted  func(service string, p ring.Partition) bool // whether hints are still to come; set with pulls
}

func (m *Manager) convertAll(ctx context.Context, r *ring.Ring) error {
	if err := m.env.Journal.PinEpoch(r.Epoch); err != nil {
		return err
	}
	var slots errgroup.Group
	slots.SetLimit(convertAtOnce)
	for _, svc := range m.env.Services {
		c := m.planConversion(svc, r)
		if c.pulls != nil {
			c.hinted = m.hints.Pending()
		}
		m.planForRole(c)
		for p := range ring.Partition(r.Q()) {
			if m.slots.ConvertedTo(svc, p) >= r.Policy.Changed {
				continue
			}
			slots.Go(func() error {
				if err := m.convert(ctx, c, p); err != nil {
					return fmt.Errorf("partition %d of service %s: %w", p, svc.Name, err)
				}
				m.slots.SetConverted(svc, p, r.Policy.Changed)
				m.resumeCalls(svc, r, p)
				return nil
			})
		}
	}
	if err := slots.Wait(); err != nil {
		return err
	}
	return m.checkLastReplicas(r)
}

// checkLastReplicas keeps a fall to one replica in its first stage while the slot that stays is lost or damaged. After that
// stage, nothing is left to rebuild it from. Other falls go on, since they may free the room that a rebuild needs.
func (m *Manager) checkLastReplicas(r *ring.Ring) error {
	for _, svc := range m.env.Services {
		if svc.Count(r).Next != 1 {
			continue
		}
		for p := range ring.Partition(r.Q()) {
			if r.Place(p, m.env.Node) == 0 && !m.isWhole(svc, p) {
				return fmt.Errorf("partition %d of service %s: the slot is not rebuilt yet", p, svc.Name)
			}
		}
	}
	return nil
}

// isWhole reports whether nothing is known to be wrong with the records of a slot.
func (m *Manager) isWhole(svc *service.Service, p ring.Partition) bool {
	if v := m.slots.Get(svc, p); v != nil && v.Check() != nil { // the state learns of that a moment later
		return false
	}
	state := m.slots.State(svc.Slot(p))
	return state.Lost == "" && state.Stage == slot.Intact
}

// planConversion returns what r's policy asks of svc on this node.
func (m *Manager) planConversion(svc *service.Service, r *ring.Ring) *conversion {
	// A change of replicas may have raised Forced: all groups elect now, while all voters are up.
	c := &conversion{svc: svc, ring: r, catchUp: r.Policy.Resizing()}
	if count := r.Policy.Services[svc.Name]; count.Changing() {
		_, mixed := svc.Proto.(vnodes.Exacter)
		if count.Falling() && (mixed || svc.Info.Exact == nil) {
			c.pulls = func([]byte) bool { return true }
		}
		return c
	}
	placer, ok := svc.Proto.(vnodes.Placer)
	if !ok || svc.Name != m.env.Config.BucketService {
		return c
	}
	toExact := make(map[string]bool)
	for bucket, mode := range r.Policy.Buckets {
		if mode.Since >= r.Policy.Pending[m.env.Node] {
			c.catchUp = true
			if mode.Exact {
				toExact[bucket] = true
			}
		}
	}
	if len(toExact) > 0 {
		c.pulls = func(key []byte) bool {
			bucket, _ := placer.Place(key)
			return toExact[bucket]
		}
	}
	return c
}

// convert converts one slot. A lost slot has nothing to convert: it is rebuilt from the others.
func (m *Manager) convert(ctx context.Context, c *conversion, p ring.Partition) error {
	state, place := m.slots.State(c.svc.Slot(p)), c.ring.Place(p, m.env.Node)
	count := c.svc.Count(c.ring)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case count.Old > count.N && !c.svc.PlacedOn(c.ring, p, m.env.Node):
		return m.forgetLog(c, p)
	case place < 0, place >= c.svc.Staying(c.ring), c.svc.Replicas(c.ring) == 1, state.Lost != "":
		return nil
	case state.Forced && c.catchUp:
		return errors.New("the slot is being filled")
	case c.pulls != nil && c.hinted(c.svc.Name, p):
		return errors.New("hints for the slot have not arrived yet")
	}
	if c.catchUp && exact.UsesLog(m.env, c.svc) {
		limited, cancel := context.WithTimeout(ctx, m.env.Wait(slot.FetchTimeout, 3*roundtrip.Stream))
		defer cancel()
		if err := m.groups.CatchUp(limited, c.svc, p); err != nil {
			return err
		}
		if v := m.slots.Get(c.svc, p); v != nil {
			_ = v.Check() // opens the store, for a Probe; a damaged one is reported and rebuilt
		}
	}
	if c.pulls == nil {
		return nil
	}
	// A tombstone is fetched only for a key that is here, so a round that brought records needs another.
	for range repair.MergeRounds {
		if received, err := m.pull(ctx, c, p); err != nil || received == 0 {
			return err
		}
	}
	return nil
}

// forgetLog deletes the log of a slot that was given up, once the cleaner has deleted its records. The log may
// have a higher term than those that stay, and would win an election if the count rose again.
//
// It belongs to the second stage of a fall. In the first, the cleaner cannot delete what an earlier handoff has left here: it
// needs the confirmation of each replica, and those that are about to be given up refuse it.
func (m *Manager) forgetLog(c *conversion, p ring.Partition) error {
	m.slots.Ownership.Lock()
	defer m.slots.Ownership.Unlock()
	switch {
	case m.slots.Ring().Gen(p) != c.ring.Gen(p):
		return errors.New("the ring has changed meanwhile")
	case m.env.Journal.HasFile(c.svc.File(p)):
		return errors.New("the replicas that stay have not confirmed their copies yet")
	}
	return m.slots.Drop(c.svc, p)
}

// pull merges the records of all readable replicas that are up. They must be a majority, which overlaps
// every write quorum.
func (m *Manager) pull(ctx context.Context, c *conversion, p ring.Partition) (received int64, err error) {
	replicas, merged := c.svc.Voters(c.ring, p), 1
	for _, x := range replicas {
		if x.Node == m.env.Node || !m.env.Config.Up(x.Node) {
			continue
		}
		tally, err := m.repair.PullFrom(ctx, c.svc, p, x.Node, c.pulls)
		received += tally.Received
		if err == nil {
			merged++
		} else if env.AsError(err).Code != wire.NotReadable {
			return received, err
		}
	}
	if merged < ring.Majority(len(replicas)) {
		return received, fmt.Errorf("only %d of %d replicas can be read", merged, len(replicas))
	}
	return received, nil
}

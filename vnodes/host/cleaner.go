package host

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
)

// scheduleCleaning starts a cleaner for every partition with files here that the
// ring gives to others, or of which a transfer from here has been decided.
func (m *Manager) scheduleCleaning() {
	r := m.ring()
	for p := range r.Assignments {
		p := ring.Partition(p)
		left, decided := m.leftovers(p)
		m.mu.Lock()
		noted := m.concluded[p]
		m.mu.Unlock()
		if len(left) > 0 || noted && decided {
			m.drive(fmt.Sprintf("clean-%d", p), Session{Step: ring.Step{Kind: kindClean, Partition: p, From: m.node}}, m.clean)
		}
	}
}

// leftovers are the services that have a file of p here although the ring gives
// the slot to others. There are none while a transfer of p from here is not decided.
func (m *Manager) leftovers(p ring.Partition) (left []*service, decided bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.installed
	if _, undecided := m.proposals[p]; undecided {
		return nil, false
	}
	for _, svc := range m.services {
		if !within(r.Place(p, m.node), svc.replicas(r)) && m.journal.HasFile(slotFile(svc, p)) {
			left = append(left, svc)
		}
	}
	return left, true
}

// clean drops the files of a partition that has left this node, once those who
// have it now confirm that they serve it.
func (m *Manager) clean(ctx context.Context, d *driver) {
	p := d.session.Partition
	d.enter("confirm")
	for wait := newBackoff(10*time.Millisecond, time.Second); ; {
		err := m.cleanOnce(ctx, p)
		if err == nil {
			return
		}
		m.log.Debug("copy kept until its new owner confirms", "partition", p, "err", err)
		if !wait.sleep(ctx) {
			return
		}
	}
}

func (m *Manager) cleanOnce(ctx context.Context, p ring.Partition) error {
	r := m.ring()
	left, _ := m.leftovers(p)
	for _, svc := range left {
		if err := errors.Join(m.confirmed(ctx, svc, r, p), m.passed(wire.SourceConfirmed)); err != nil {
			return err
		}
		if err := m.bequeath(ctx, svc, r, p); err != nil {
			return err
		}
		if err := errors.Join(m.dropLeftover(svc, r, p), m.passed(wire.SourceDropped)); err != nil {
			return err
		}
	}
	return m.forgetSources(p)
}

// dropLeftover drops the file of a slot that ring r gives to others, who have
// confirmed that they serve it.
func (m *Manager) dropLeftover(svc *service, r *ring.Ring, p ring.Partition) error {
	m.installMu.Lock()
	defer m.installMu.Unlock()
	if m.ring().Gen(p) != r.Gen(p) {
		return errors.New("the ring has changed meanwhile") // the slot may be this node's again
	}
	if err := m.hold(r.Epoch); err != nil {
		return err
	}
	return m.dropSlot(svc, p)
}

// forgetSources deletes the notes of p's decided sessions. It is an error if something of p is
// left here that the ring gives to others. If a session is not decided, its driver has another
// cleaner come.
func (m *Manager) forgetSources(p ring.Partition) error {
	m.mu.Lock()
	delete(m.concluded, p) // before its notes are read: a session that is concluded from here on has a cleaner of its own
	m.mu.Unlock()
	notes, err := m.decidedNotes(p)
	if err != nil {
		return err
	}
	switch left, decided := m.leftovers(p); {
	case !decided:
		return nil
	case len(left) > 0:
		return errors.New("another transfer has left a copy here")
	}
	if len(notes) > 0 {
		err = m.hold(m.ring().Epoch)
	}
	for _, id := range notes {
		if err == nil {
			err = m.journal.DeleteSession(id)
		}
	}
	if err != nil {
		return fmt.Errorf("delete the notes of transfers: %w", err)
	}
	return nil
}

// decidedNotes are the ids of p's sessions that are over, of which this node was the source.
func (m *Manager) decidedNotes(p ring.Partition) (ids []string, err error) {
	notes, err := m.journal.Sessions()
	if err != nil {
		return nil, err
	}
	for i := range notes {
		s := &notes[i].Session
		if notes[i].State != noteProposed || s.Partition != p {
			continue
		}
		if _, over := m.ended(s); over && !m.keepsUnknown(&notes[i]) {
			ids = append(ids, s.ID)
		}
	}
	return ids, nil
}

// keepsUnknown reports whether a file that n's session was to move is here, of a service that is
// not registered in this run.
func (m *Manager) keepsUnknown(n *SessionNote) bool {
	for name := range n.Digests {
		svc := &service{Service: vnodes.Service{Name: name}}
		if m.services[wire.ServiceID(name)] == nil && m.journal.HasFile(slotFile(svc, n.Session.Partition)) {
			return true
		}
	}
	return false
}

// Vacant reports whether this node holds nothing any more: no slot's file, no
// hint, no undecided session. Then it may leave the cluster.
func (m *Manager) Vacant() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.hints) == 0 && !m.claimsAny() && len(m.proposals) == 0 && len(m.arrived) == 0 && len(m.parked) == 0 && len(m.journal.Files()) == 0
}

// Records counts what this node holds that is not deleted, hints included.
func (m *Manager) Records() (int64, error) {
	var total int64
	for _, v := range m.open() {
		total += v.store.Digest().Live
	}
	r := m.ring()
	for _, svc := range m.services {
		for p := range r.Assignments {
			p := ring.Partition(p)
			if svc.vnodes[p].Load() != nil || !m.journal.HasFile(slotFile(svc, p)) {
				continue
			}
			v, err := m.openSlot(svc, p, 0)
			if err != nil {
				return 0, err
			}
			if err := v.check(); err != nil {
				return 0, err
			}
			total += v.store.Digest().Live
		}
	}
	return total, nil
}

package handoff

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Arrival is the data of a committed session while the ring that gives it to this node is installed: Activate for
// each service, then Settle, then Open once the ring is in force. A nil Arrival brings nothing.
type Arrival struct {
	*staged
	staging *staging
	failed  map[string]storage.Digest // by service: the staged files that have not become the slot's
	deleted <-chan error              // yields when the session's note is deleted; nil if Settle has dealt with it
}

// Committed returns the arrival of the ready session whose commit gave p to this node, nil if there is none.
func (sg *staging) Committed(r *ring.Ring, p ring.Partition) *Arrival {
	place := r.Place(p, sg.Node)
	if place < 0 || r.Assignments[p].Replicas[place].CatchingUp {
		return nil // an added slot is backfilled, never handed over
	}
	for _, s := range sg.all() {
		if s.note == nil || s.session.Partition != p || r.Gen(p) <= s.session.Gen {
			continue
		}
		// An outcome that is no longer recorded was a commit: any other way to become a
		// readable replica would have discarded s first.
		if committed, known := sg.Transfers.Outcome(s.session.ID); committed || !known {
			return &Arrival{staged: s, staging: sg, failed: make(map[string]storage.Digest)}
		}
	}
	return nil
}

// Brings reports whether a has the data of svc.
func (a *Arrival) Brings(svc *service.Service) bool { return a != nil && a.note.Moves(svc.Name) }

// Activate makes the data of svc its slot's, under ring r. The ownership lock is held.
func (a *Arrival) Activate(svc *service.Service, r *ring.Ring) error {
	if err := a.staging.Failpoint(wire.TargetActivating); err != nil {
		return err
	}
	return errors.Join(a.promote(svc, r), a.staging.Failpoint(wire.TargetRenamed))
}

// Fail keeps the staged file of svc for the next start to try again.
func (a *Arrival) Fail(svc *service.Service) {
	a.failed[svc.Name] = a.note.Digests[svc.Name]
	if st := a.stores[svc.Name]; st != nil {
		_ = st.Close() // the caller has the error that matters
	}
}

// Settle takes the session out of the staging table, before the ring is installed: afterwards it would be discarded
// as unused. It updates the session's note if that must precede the first request.
func (a *Arrival) Settle() {
	sg := a.staging
	for name, digest := range a.note.Digests {
		if sg.IsIdle(name) { // this node has restarted without it since the data arrived
			a.failed[name] = digest
		}
	}
	sg.remove(a.staged)
	switch note := *a.note; {
	case len(a.failed) > 0:
		note.Digests = a.failed
		a.checkNote(sg.Journal.PutSession(note))
	case note.BringsEmpty():
		a.checkNote(sg.Journal.DeleteSession(note.Session.ID))
	}
}

// Open is called when the slots serve. It begins to delete the session's note, unless Settle has dealt with that;
// the journal orders later changes after it. The ownership lock is held.
func (a *Arrival) Open() {
	a.unseal()
	if len(a.failed) == 0 && !a.note.BringsEmpty() {
		a.deleted = a.staging.Journal.ForgetSession(a.session.ID)
	}
}

// Wait waits for what Open has begun.
func (a *Arrival) Wait() {
	if a.deleted == nil {
		return
	}
	updated := a.checkNote(<-a.deleted)
	if updated {
		return
	}
	for _, svc := range a.staging.Services {
		a.staging.slots.RefreshGate(svc, a.session.Partition)
	}
}

// checkNote reports whether the session's note was updated, given the journal's error. If not, its slots are lost
// until the next start.
func (a *Arrival) checkNote(err error) bool {
	if err = errors.Join(err, a.staging.Failpoint(wire.TargetActivated)); err == nil {
		return true
	}
	for _, svc := range a.staging.Services {
		if a.Brings(svc) {
			a.staging.slots.SetLost(svc, a.session.Partition, err)
		}
	}
	return false
}

// promote makes the staging file the slot's file, replacing any old one. It is idempotent
// across crashes.
func (a *Arrival) promote(svc *service.Service, r *ring.Ring) error {
	sg := a.staging
	p := a.session.Partition
	name := svc.File(p)
	st := a.stores[svc.Name]
	empty := a.note.Digests[svc.Name].Records == 0
	if empty || st == nil || sg.Journal.HasFile(name) { // otherwise the epoch is pinned below, in one sync with the file
		if err := sg.Journal.PinEpoch(r.Epoch); err != nil {
			return err
		}
	}
	replace := func() error {
		if err := sg.slots.Drop(svc, p); err != nil {
			return err
		}
		return sg.logs.Adopt(svc, p, a.note.Groups[svc.Name])
	}
	if empty {
		return replace()
	}
	if st == nil {
		var err error
		st, err = sg.Storage.Open(sg.Identity(svc, p, ""), svc.StagingFile(p, a.note.Session.ID))
		if errors.Is(err, fs.ErrNotExist) {
			return sg.checkPromoted(svc, p, a.note.Session.ID) // renamed already, before a crash?
		}
		if err != nil {
			return err
		}
	}
	if err := errors.Join(replace(), sg.Journal.SetEpochAndMark(r.Epoch, name)); err != nil {
		return errors.Join(err, st.Close())
	}
	if err := sg.Storage.Rename(st, name); err != nil {
		return errors.Join(err, st.Close())
	}
	sg.Observe(svc, st.MaxTime())
	sg.slots.Adopt(svc, p, st, r.Gen(p))
	return nil
}

// checkPromoted reports whether the slot's file is the one that session has filled.
func (sg *staging) checkPromoted(svc *service.Service, p ring.Partition, session string) error {
	st, err := sg.Storage.Open(sg.Identity(svc, p, ""), svc.File(p))
	if err != nil {
		return fmt.Errorf("neither staged nor in place: %w", err)
	}
	if from := storage.IdentityOf(st).Session; from != session {
		return errors.Join(fmt.Errorf("the slot's file came with session %q, not %q: %w", from, session, storage.ErrCorrupt), st.Close())
	}
	return st.Close()
}

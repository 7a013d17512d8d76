package handoff

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"golang.org/x/sync/errgroup"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// enter makes st the only stream of its session, and takes over or deletes what an earlier
// stream has staged. leave must be called when the stream has ended.
func (rc *receiver) enter(st env.Stream) (leave func(), err error) {
	table := rc.target.staging
	s := rc.open.Session
	detach := table.attach(s.ID, st)
	rc.staging = newStaged(s)
	rc.arrived = table.ready(s.ID)
	leave = func() {
		table.park(rc.staging)
		detach()
	}
	if err = table.discardOthers(&s); err == nil && rc.arrived == nil {
		err = rc.resumeStaged()
	}
	if err != nil {
		leave()
		return nil, err
	}
	return leave, nil
}

// reopenIfReady is called for each frame after the first. Only then is a ready session reopened: a
// first frame alone may be a delayed one of an earlier attempt, and the source may have
// proposed since.
func (rc *receiver) reopenIfReady() error {
	if rc.arrived == nil {
		return nil
	}
	rc.arrived = nil
	return rc.resumeStaged()
}

// resumeStaged continues with what an earlier stream has staged if the source asks to resume,
// and deletes it otherwise.
func (rc *receiver) resumeStaged() error {
	t := rc.target
	id := rc.open.Session.ID
	wasReady, err := rc.takeOver(t.staging.get(id))
	if err != nil {
		return err
	}
	var errs []error
	for _, svc := range rc.services {
		if rc.staging.stores[svc.Name] != nil {
			continue
		}
		name := svc.StagingFile(rc.p, id)
		if wasReady { // perhaps before a restart, so that the file is complete but not open
			st, err := t.Storage.Open(t.Identity(svc, rc.p, ""), name)
			if err == nil {
				rc.staging.stores[svc.Name] = st
				continue
			}
			if !errors.Is(err, fs.ErrNotExist) {
				t.Log.Warn("staged records not used", "transfer", id, "partition", rc.p, "err", err)
			}
		}
		errs = append(errs, t.Storage.Remove(name))
	}
	return errors.Join(errs...)
}

// takeOver makes the files of an earlier stream this one's, or discards them if the source starts over. old may be nil.
func (rc *receiver) takeOver(old *staged) (wasReady bool, err error) {
	t := rc.target
	if old == nil {
		return false, nil
	}
	if !rc.open.Resume {
		return false, t.staging.discard(old)
	}
	removed := t.staging.remove(old)
	if !removed { // the session has just ended
		return false, nil
	}
	if old.note == nil {
		rc.staging.stores = old.stores
		rc.staging.keys = old.keys
		return false, nil
	}
	// The source has missed READY.
	if err := t.Journal.DeleteSession(rc.open.Session.ID); err != nil {
		return false, err
	}
	rc.staging.stores = old.stores
	return true, nil
}

// kept tells the source what it need not send again: a keptAnswer, or nil.
func (rc *receiver) kept() any {
	k := keptAnswer{Services: make(map[string]keptRecords)}
	for name := range rc.staging.stores {
		k.Services[name] = keptRecords{Key: rc.staging.keys[name]}
	}
	if rc.arrived != nil && rc.open.Resume {
		for name, d := range rc.arrived.note.Digests {
			if d.Records > 0 {
				k.Services[name] = keptRecords{}
			}
		}
	}
	if len(k.Services) == 0 {
		return nil
	}
	return k
}

// stage appends a chunk to the session's file. Later records replace earlier ones: the
// source sends each key's newest last.
func (rc *receiver) stage(svc *service.Service, writes []storage.Write) (done <-chan error) {
	if err := rc.target.Writable("the records were not taken"); err != nil {
		return settled(err)
	}
	st := rc.staging.stores[svc.Name]
	if st == nil {
		var err error
		if st, err = rc.target.Slots.Stage(svc, rc.p, rc.open.Session.ID); err != nil {
			return settled(err)
		}
		rc.staging.stores[svc.Name] = st
	}
	finished := make(chan error, 1)
	var last []byte
	for i := range writes {
		if key := writes[i].Key; string(key) > string(last) {
			last = key
		}
	}
	st.Append(writes, func(err error) {
		rc.staging.wrote(svc.Name, last, err)
		finished <- err
	})
	if c, ok := st.(storage.Counter); ok { // update the digest now, not under the seal
		for c.CountSome() { //nolint:revive // it does the work
		}
	}
	return finished
}

// catchUp gets the logs of the merged slots ready for the loss of the source.
func (rc *receiver) catchUp() error {
	ctx, cancel := context.WithTimeout(rc.target.Ctx, sealTimeout(rc.target.Env))
	defer cancel()
	var services errgroup.Group // each takes several round trips, while the source is sealed
	for _, v := range rc.merging {
		services.Go(func() error { return rc.target.Logs.PrepareDrop(ctx, v) })
	}
	return services.Wait()
}

// end verifies that everything is here and makes it survive a crash.
func (rc *receiver) end(f *wire.Frame) error {
	if err := rc.passed(wire.TargetEnd); err != nil {
		return err
	}
	if rc.open.Mode != transfer.ModeStage {
		if rc.open.Mode == transfer.ModeHints {
			rc.target.Hints.AskAgain() // a slot may have waited for these
		}
		return errors.Join(rc.catchUp(), rc.stillWhole()) // and every chunk was durable before it was answered
	}
	var end streamEnd
	if err := json.Unmarshal(f.Body, &end); err != nil {
		return wire.Errorf(wire.BadRequest, "%v", err)
	}
	if err := rc.staging.finish(); err != nil {
		return err
	}
	for name, want := range end.Digests {
		var have storage.Digest
		if st := rc.staging.stores[name]; st != nil {
			have = st.Digest()
		}
		if have != want {
			rc.staging.wrote(name, nil, errors.New("it differs from the source's")) // do not resume from it
			return wire.Errorf(wire.Conflict, "service %s: the copy has %d records (sum %x), the source %d (%x)",
				name, have.Records, have.Sum, want.Records, want.Sum)
		}
	}
	note := journal.SessionNote{Session: rc.open.Session, State: journal.NoteReady, Digests: end.Digests, Groups: end.Groups}
	err := rc.target.Failpoint(wire.TargetVerified)
	if err == nil {
		err = rc.target.Journal.PutSession(note)
	}
	if err != nil {
		return fmt.Errorf("note that the session is ready: %w", err)
	}
	rc.staging.note = &note
	rc.staging.unseal = rc.target.Pacer.Seal(sealTimeout(rc.target.Env))
	verified := rc.staging
	rc.target.staging.put(verified)
	rc.staging = newStaged(note.Session)
	rc.ready = true
	if err := rc.target.Failpoint(wire.TargetReady); err != nil {
		return err
	}
	// If the session was aborted meanwhile, nothing else would discard the files.
	if committed, over := rc.target.Slots.Outcome(&note.Session); over && !committed {
		return errors.Join(wire.Errorf(wire.Conflict, "session %s was aborted", note.Session.ID), rc.target.staging.discard(verified))
	}
	return nil
}

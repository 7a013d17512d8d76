package metadata

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// fsm feeds the log of one run of raft to step. Raft calls its methods from one goroutine.
type fsm struct {
	state   atomic.Pointer[State] // nil before the birth command; written by raft's goroutine only
	publish func(*State)
	fail    func(error) // reports a fatal error; the first one is kept
	failed  bool        // raft's goroutine only
	tally   *tally
	witness func(index, term uint64) // see Config.Applied; may be nil
	failpoints
}

// applied is what Apply answers to the proposer.
type applied struct {
	epoch ring.Epoch // of the State that holds the command's effect
	err   error
}

// Apply implements raft.FSM.
func (f *fsm) Apply(l *raft.Log) any {
	if f.witness != nil {
		f.witness(l.Index, l.Term)
	}
	var c Command
	if err := json.Unmarshal(l.Data, &c); err != nil {
		return applied{err: wire.Errorf(wire.BadRequest, "command at index %d: %v", l.Index, err)}
	}
	old := f.state.Load()
	if c.Version > newestCommand && old != nil && old.Common(MetadataCapability) >= c.Version {
		// The other members apply it, so this State would diverge from here on.
		f.failed = true
		f.fail(fmt.Errorf("%w: raft's log has a command (%s) of version %d, this one knows %d: start the newer version again", ErrNewer, c.Op, c.Version, newestCommand))
	}
	if f.failed {
		return applied{err: wire.Errorf(wire.NotSupported, "this node is of an older version than the cluster's metadata")}
	}
	f.applying(&c)
	next, err := step(old, &c)
	if next == nil {
		return applied{err: err}
	}
	if next != old {
		f.state.Store(next)
		f.publish(next)
		f.applied(&c)
	}
	return applied{epoch: next.Epoch, err: dated(err, next.Epoch)}
}

// dated adds to err the epoch at which it was decided, so that the proposer can catch up before
// it acts on a refusal.
func dated(err error, epoch ring.Epoch) error {
	e, ok := errors.AsType[*wire.Error](err)
	if !ok {
		return err
	}
	return &wire.Error{Code: e.Code, Message: e.Message, Epoch: uint64(epoch)}
}

// Snapshot implements raft.FSM. A State never changes, so it is taken at once.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) { return snapshot{f.state.Load(), f.tally}, nil }

// Restore implements raft.FSM. Nothing changes unless the whole snapshot is read.
func (f *fsm) Restore(r io.ReadCloser) error {
	defer func() { _ = r.Close() }() // only read from
	b, err := io.ReadAll(r)
	if err != nil {
		return fmt.Errorf("read snapshot: %w", err)
	}
	if string(b) == "null" {
		return nil
	}
	s, err := Decode(b)
	if err != nil {
		if errors.Is(err, ErrNewer) {
			f.fail(fmt.Errorf("raft's snapshot: %w", err))
		}
		return fmt.Errorf("restore snapshot: %w", err)
	}
	f.state.Store(s)
	f.publish(s)
	f.tally.restores.Add(1)
	return nil
}

// snapshot is a State on its way to raft's snapshot file: JSON with Recent, "null"
// before the birth. The file has a checksum of its own.
type snapshot struct {
	state *State
	tally *tally
}

// Persist implements raft.FSMSnapshot.
func (s snapshot) Persist(sink raft.SnapshotSink) error {
	b, err := json.Marshal(s.state)
	if err == nil {
		_, err = sink.Write(b)
	}
	if err != nil {
		_ = sink.Cancel() // the first error says more
		return fmt.Errorf("write snapshot: %w", err)
	}
	if err := sink.Close(); err != nil {
		return err
	}
	s.tally.snapshots.Add(1)
	return nil
}

// Release implements raft.FSMSnapshot.
func (s snapshot) Release() {}

// failpoints tells a test what the leader and the FSM are about to do with transfers,
// and have done.
type failpoints struct {
	hook func(wire.Failpoint) error // nil outside of tests
}

func (f failpoints) passed(p wire.Failpoint) error {
	if f.hook == nil {
		return nil
	}
	return f.hook(p)
}

// proposing is called by the leader before it proposes c; after an error it does not.
func (f failpoints) proposing(c *Command) error {
	switch c.Op {
	case opBegin:
		return f.passed(wire.LeaderBegin)
	case opAbort:
		return f.passed(wire.LeaderAbort)
	}
	return nil
}

// applying is called by the FSM before it applies c.
func (f failpoints) applying(c *Command) {
	f.tell(c, wire.FSMBegin, wire.FSMCommit, wire.FSMAbort)
}

// applied is called by the FSM when c is in force.
func (f failpoints) applied(c *Command) {
	f.tell(c, wire.FSMBegun, wire.FSMCommitted, wire.FSMAborted)
}

func (f failpoints) tell(c *Command, begin, commit, abort wire.Failpoint) {
	switch c.Op { // an FSM cannot fail
	case opBegin:
		_ = f.passed(begin)
	case opCommit:
		_ = f.passed(commit)
	case opAbort:
		_ = f.passed(abort)
	}
}

package workflow

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/txstate"
	"github.com/ringcore/ringcore/workflow/internal/record"
	"github.com/ringcore/ringcore/workflow/internal/replay"
)

// This file is for "service check".

// check fails if this release would hold the key's run, or cannot read its result.
func (s *service) check(tx *ringcore.Tx) error {
	t := s.openUntraced(tx) // a check runs outside any node
	if t == nil {
		return tx.Err()
	}
	if t.Header.State.Ended() {
		if d := s.workflows[t.Header.Workflow]; d != nil {
			return d.checkResult(tx)
		}
		return nil
	}
	r := t.load()
	r.Inspect()
	if tx.Err() == nil && r.Stopped == replay.Misfits {
		return fmt.Errorf("its run of %s would be held: %s", r.Origin.Workflow, r.Reason)
	}
	return cmp.Or(tx.Err(), s.checkRestart(tx, r.Origin.Workflow, r.Origin.Arguments()))
}

// checkRestart fails if a run could not restart with changed arguments. A replay ends where the run waits, so it does
// not show whether the run will.
func (s *service) checkRestart(tx *ringcore.Tx, workflow string, args []byte) error {
	d := s.workflows[workflow]
	if d == nil || txstate.Of(tx).Host.DropsUnknownFields() {
		return nil
	}
	if err := d.args.CheckChange(nil, args); err != nil {
		return fmt.Errorf("its run of %s would be held at a Restart that changes its arguments: %w", workflow, err)
	}
	return nil
}

// checkSignals inspects the signals that a run may still read, also one that has yet to start.
func (s *service) checkSignals(tx *ringcore.Tx) error {
	run, _ := record.LoadSummary(tx)
	if run.Ended {
		return tx.Err()
	}
	for key, unread := range record.UnreadSignals.Ascend(tx, "", "") {
		name, _, _ := strings.Cut(key, "\x00")
		if inspectSignal := s.signals[name]; inspectSignal != nil {
			inspectSignal(tx, cmp.Or(run.Workflow, s.name), fmt.Sprintf("the signal %q", name), nil, unread.Value)
		}
	}
	return tx.Err()
}

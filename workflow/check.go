package workflow

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/txstate"
	"github.com/ringcore/ringcore/workflow/internal/record"
	"github.com/ringcore/ringcore/workflow/internal/replay"
)

// This file is for "service check", and for the sample of runs that a node replays after its start. Both call it on a
// copy of one key.

// check fails if this release would hold the key's run, or cannot read its result.
func (s *service) check(tx *ringcore.Tx) error {
	report := txstate.Of(tx).RunCheck
	report.Functions = s.functions
	t := s.openUntraced(tx) // a check runs outside any command
	switch {
	case t == nil:
		return tx.Err()
	case report.FitOnly && t.Header.State.Ended():
		return nil
	case report.FitOnly:
		r := t.load().DryRun()
		_, _ = r.Execute() // only where it stops matters
		return s.checkFit(r, report)
	case t.Header.State.Ended():
		return s.checkEnded(t, report)
	}
	r := t.load()
	r.Inspect()
	return cmp.Or(s.checkFit(r, report), s.checkRestart(tx, r.Origin.Workflow, r.Origin.Arguments()))
}

// checkFit follows the replay of an open run.
func (s *service) checkFit(r *replay.Replay, report *txstate.RunCheck) error {
	if err := r.Tx.Err(); err != nil {
		return err
	}
	report.Misfits = r.Stopped == replay.Misfits
	undoHasFailed := r.InUndo.Number > 0 && !r.Mismatches() // after a retry, the same function goes on
	if !report.Misfits || undoHasFailed {
		report.Function = s.functionOf(r)
	}
	if report.Misfits {
		return fmt.Errorf("its run of %s would be held: %s", r.Origin.Workflow, r.Cause())
	}
	return nil
}

// checkEnded checks a run that has ended against this release. A run that a retry may resume still needs its function.
func (s *service) checkEnded(t *turn, report *txstate.RunCheck) error {
	d := s.workflows[t.Header.Workflow]
	if d == nil {
		return nil
	}
	if t.Header.Exhausted && len(s.code.Earlier[d.name]) > 0 {
		r := t.load().DryRun()
		_, _ = r.ReplayEnded() // only its function matters
		report.Failed = true
		if r.Stopped != replay.Misfits && r.Taken == len(r.Steps) {
			report.Function = s.functionOf(r)
		}
	}
	return d.checkResult(t.Tx)
}

// functionOf returns the function that r has called.
func (s *service) functionOf(r *replay.Replay) txstate.Function {
	called := func(f txstate.Function) bool { return f.Workflow == r.Origin.Workflow && f.Earlier == r.Earlier() }
	return s.functions[slices.IndexFunc(s.functions, called)]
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
		if declared := s.signals[name]; declared != nil {
			declared.inspect(tx, cmp.Or(run.Workflow, s.name), fmt.Sprintf("the signal %q", name), nil, unread.Value)
		}
		if declared := s.requests[name]; declared != nil {
			declared.inspect(tx, cmp.Or(run.Workflow, s.name), fmt.Sprintf("the request %q", name), nil, unread.Value)
		}
	}
	return tx.Err()
}

package workflow

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// This file is for "service check".

// check fails if this release would hold the key's run, or cannot read its result.
func (s *service) check(tx *ringcore.Tx) error {
	t := s.open(tx)
	if t == nil {
		return tx.Err()
	}
	if t.header.State.ended() {
		if d := s.workflows[t.header.Workflow]; d != nil {
			return d.checkResult(tx)
		}
		return nil
	}
	w := t.load()
	w.mode = inspected
	_, _ = w.execute() // a run may fail; what matters is whether it fits
	if tx.Err() == nil && w.stopped == misfits {
		return fmt.Errorf("its run of %s would be held: %s", w.origin.Workflow, w.reason)
	}
	return tx.Err()
}

// checkSignals inspects the signals that a run may still read, also one that has yet to start.
func (s *service) checkSignals(tx *ringcore.Tx) error {
	run, _ := loadSummary(tx)
	if run.Ended {
		return tx.Err()
	}
	for key, unread := range unreadSignals.Ascend(tx, "", "") {
		name, _, _ := strings.Cut(key, "\x00")
		if inspectSignal := s.signals[name]; inspectSignal != nil {
			inspectSignal(tx, cmp.Or(run.workflow, s.name), fmt.Sprintf("the signal %q", name), nil, unread.Value)
		}
	}
	return tx.Err()
}

// inspector is inspect for one type.
type inspector func(tx *ringcore.Tx, workflow string, what any, codec typed.Codec, stored []byte)

// inspect warns if the stored value of what is no whole T. That is no error, since the run may never need the value.
func inspect[T any](tx *ringcore.Tx, workflow string, what any, codec typed.Codec, stored []byte) {
	_, unread, err := decode[T](codec, stored)
	warnOfMisread[T](tx, workflow, what, unread)
	if err != nil {
		text := fmt.Sprintf("a run of %s will be held if it reads %v: %v", workflow, what, err)
		tx.Warn(ringcore.Warning{Kind: fieldUnread, Subject: fmt.Sprintf("%s %v", workflow, what), Text: text})
	}
}

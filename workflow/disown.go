package workflow

import (
	"encoding/json"
	"strings"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/runcalls"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/event"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file frees the keys of children for which no retry of their parent can come.
//
// A child that its parent has cancelled, or that has failed unexpectedly, is kept for KeepExhausted, and no start replaces
// it, since a retry of the parent resumes it. Only the parent knows when that has become impossible: it has completed,
// restarted, timed out, was cancelled or killed, or is deleted. It then disowns such children, and each becomes an
// ordinary ended run.
//
// The parent's last turn may have written much, and its journal may be gone after that turn. So it leaves a list to a
// timer, which sends the messages. A child that is still open then is disowned when its failure arrives. That names the
// child's key, since the journal may no longer tell it.

// childList is the children that a run has yet to disown.
type childList struct {
	Timer    string        `json:"timer"` // the name of the timer that has them
	Children []listedChild `json:"children"`
}

type listedChild struct {
	Service string `json:"service"`
	Key     string `json:"key"`
	Tag     string `json:"tag"` // of its step
}

// size estimates the bytes of its entry in the list.
func (c listedChild) size() int { return 32 + len(c.Service) + len(c.Key) + len(c.Tag) }

// maxChildListBytes keeps the list within the parent's turn. It holds the most children that a run can have, unless their
// keys are long. Those beyond it stay for their KeepExhausted.
const maxChildListBytes = 256 << 10

func disownAllCommand(service string) typed.Command[childList, none] {
	return event.Internal[childList](service, runcalls.DisownAll)
}

func disownCommand(service string) typed.Command[record.Parent, none] {
	return event.Internal[record.Parent](service, runcalls.Disown)
}

// disownChildren precedes the loss of the journal, or follows an end from which the run cannot be resumed.
func (t *turn) disownChildren(steps []*record.Step) {
	var list []listedChild
	size := 0
	for _, s := range steps {
		if !t.Header.MayKeepChild(s) {
			continue
		}
		child := t.listedChildOf(s)
		size += child.size()
		if size <= maxChildListBytes && child.Key != "" {
			list = append(list, child)
		}
	}
	if len(list) > 0 && t.Tx.Capability(record.ExecutionsCapability) > 0 {
		command := disownAllCommand(t.service.name)
		left := childList{Timer: command.Name + "." + record.NewID(), Children: list}
		t.Tx.Fail(command.At(t.Tx, left.Timer, t.Tx.Now(), left))
	}
}

func (t *turn) listedChildOf(s *record.Step) listedChild {
	service, _, _ := strings.Cut(s.Name, "/")
	return listedChild{Service: service, Key: s.Key, Tag: t.Header.Tag(s)}
}

// disownLateChild follows the outcome of a step that the run has left open at its end.
func (t *turn) disownLateChild(s *record.Step) {
	if !t.Header.MayNeedChildren() {
		t.disownChildren([]*record.Step{s})
	}
}

// failureAnswer is the value beside the problem in a child's answer.
type failureAnswer struct {
	record.ChildFailure
	Child *listedChild `json:"child,omitempty"` // set if it stays for a retry of the parent
}

// keptFor returns failureAnswer.Child for the answer to p.
func (t *turn) keptFor(p *record.Parent) *listedChild {
	staysForRetry := t.Header.Exhausted || t.neededByParent()
	if !staysForRetry || t.Header.Disowned || t.Tx.Capability(record.ExecutionsCapability) == 0 {
		return nil
	}
	return &listedChild{Service: t.service.name, Key: string(t.Tx.Key()), Tag: p.Tag}
}

// disownOrphan takes the answer to a step whose journal is gone.
func (s *service) disownOrphan(tx *ringcore.Tx, a typed.Answer[json.RawMessage]) {
	var failed failureAnswer
	if a.Problem == nil || json.Unmarshal(a.Value, &failed) != nil || failed.Child == nil {
		return
	}
	if tx.Capability(record.ExecutionsCapability) > 0 {
		s.disown(tx, *failed.Child)
	}
}

func (s *service) disown(tx *ringcore.Tx, child listedChild) {
	if tx.CheckSend(child.Service) == nil {
		tx.Fail(disownCommand(child.Service).Send(tx, child.Key, record.Parent{Service: s.name, Key: string(tx.Key()), Tag: child.Tag}))
	}
}

func (s *service) onDisownAll(tx *ringcore.Tx, left childList) (none, error) {
	const messageBytes = 256
	tx.UseReserve()
	for written := 0; len(left.Children) > 0 && written <= record.BytesPerTurn; left.Children = left.Children[1:] {
		child := left.Children[0]
		written += messageBytes + 2*child.size() + 4*len(tx.Key())
		s.disown(tx, child)
	}
	if len(left.Children) == 0 {
		return none{}, tx.Err()
	}
	return none{}, disownAllCommand(s.name).At(tx, left.Timer, tx.Now(), left)
}

// onDisown is the child's turn. The child may still be compensating.
func (s *service) onDisown(tx *ringcore.Tx, p record.Parent) (none, error) {
	tx.UseReserve()
	t := s.openUntraced(tx)
	if t == nil {
		return none{}, tx.Err()
	}
	startedIt := t.Store.LoadOrigin().Parent == record.Derive(p.Service, p.Key) && t.Header.LaterBy(tx) == 0
	neededChildren := t.Header.MayNeedChildren()
	if changed := t.Header.Disown(p, startedIt); !changed {
		return none{}, tx.Err()
	}
	if t.Header.State.Ended() {
		t.planRemoval(max(t.keptUntil().Sub(tx.Now()), 0))
	}
	if neededChildren && !t.Header.MayNeedChildren() {
		t.disownChildren(t.Store.LoadSteps())
	}
	return none{}, t.Store.Save()
}

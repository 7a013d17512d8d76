package workflow

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// maxInline is the longest value that lies in its step. Each turn reads all steps, but only the values that it needs.
const maxInline = 512

// kind is what a step does. The numbers are stored.
type kind byte

const (
	taskStep kind = iota
	callStep
	childStep
	localStep
	timerStep
	signalStep
	firstStep
	eachStep
	kinds
)

func (k kind) String() string {
	return [...]string{"task", "call", "child", "local", "timer", "signal", "first", "each"}[k]
}

func (k kind) runsTasks() bool { return k == taskStep || k == eachStep }

func (k kind) actsOutside() bool { return k.runsTasks() || k == callStep || k == childStep }

// progress is how far a step has come. The numbers are stored.
type progress byte

const (
	open      progress = iota
	canceling          // its outcome is still to come
	succeeded
	failed
)

// step is an entry of the journal. The run's course says under which changes it was taken, and whether it undoes.
type step struct {
	index int
	target
	progress progress
	began    int64  // microseconds since 1970
	ended    int64  // 0 until it has its outcome
	due      int64  // of a timer
	digest   uint32 // of its arguments; 0 if release 4 has taken it
	argsSize int    // of its encoded arguments; not stored in format 1
	ticket   uint32 // random; tells its answer from that of a step which a restore has removed. 0 in format 1
	value    []byte // JSON: its result or its storedProblem; empty if that is in valuesMap
	idName   string // the name of its task from which its ID follows, unless that is name; not stored in format 1
	more     []byte // fields of later releases, which this one keeps

	// These are not stored.
	readBy     *Run   // the call that has counted the value against MaxBytes
	sightedBy  *Run   // the call that has it among its sightings
	gatheredBy *Run   // the call that has passed a wait for it
	wonIn      *Run   // the call in which it has won a First
	lostAt     int    // Run.taken at the last First that has waited for it
	beaten     bool   // the winner of that First has succeeded
	shortened  bool   // a retry has left this timer less than half of its time
	retaken    bool   // this turn begins it again
	batch      *batch // see loadBatch
}

// target is what a step acts on. A replay gets a step's outcome only for the same target.
type target struct {
	kind   kind
	name   string // "service/method" for a call or a child
	bucket string // of a call; not stored in format 1
	key    string // of a call or a child
}

func (t target) method() string { return strings.TrimSpace(t.kind.String() + " " + t.name) }

func (s *step) done() bool { return s.progress >= succeeded }

func (s *step) String() string { return fmt.Sprintf("step %d (%s)", s.index+1, s.method()) }

// successor returns the step that a retry begins in place of s. It has the same due time, and the same ID.
func (s *step) successor(to target) *step {
	next := &step{index: s.index, target: to, due: s.due, retaken: true}
	if s.kind == taskStep && s.format() >= format2 {
		next.idName = cmp.Or(s.idName, s.name)
	}
	return next
}

// cost estimates what beginning or cancelling s writes for a run under key, apart from its arguments.
func (s *step) cost(key []byte) int {
	return 256 + 2*(len(s.name)+len(s.bucket)+len(s.key)) + 4*len(key)
}

func unreadable(index int) error {
	return ringcore.Errorf(ringcore.CodeCorrupt, "step %d of the run's journal is missing, or a later version of Ringcore has written it", index+1)
}

// storedProblem is the value of a step that has failed.
type storedProblem struct {
	typed.Problem
	childFailure
}

// childFailure is zero unless s is a child that has failed.
func (s *step) childFailure(tx *ringcore.Tx) childFailure {
	if s.kind != childStep || s.progress != failed {
		return childFailure{}
	}
	return parseChildFailure(s.outcome(tx))
}

// settle gives the step its outcome, which is problem unless that is nil.
func (s *step) settle(t *turn, at int64, value json.RawMessage, problem *typed.Problem) {
	s.ended = at
	s.progress = succeeded
	switch {
	case problem != nil:
		s.progress = failed
		value = mustEncode(storedProblem{Problem: *problem, childFailure: parseChildFailure(value)})
	case len(value) == 0: // an answer leaves a zero value out
		value = json.RawMessage("null")
	}
	if len(value) > maxInline {
		t.willHave(longValues)
		t.tx.Map(valuesMap).Put(stepKey(s.index), value)
	} else {
		s.value = value
	}
	t.storeStep(s)
}

// outcome returns the value of a step that is done.
func (s *step) outcome(tx *ringcore.Tx) []byte {
	if len(s.value) == 0 { // a step that is done is not stored again
		s.value, _ = tx.Map(valuesMap).Get(stepKey(s.index))
	}
	return s.value
}

// problem returns the error of a step; nil unless it has failed.
func (s *step) problem(tx *ringcore.Tx) *typed.Problem {
	if s.progress != failed {
		return nil
	}
	var p *typed.Problem
	if err := json.Unmarshal(s.outcome(tx), &p); err != nil {
		return typed.ProblemOf(unreadable(s.index))
	}
	return p
}

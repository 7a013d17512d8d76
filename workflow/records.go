package workflow

import (
	"encoding/json"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// origin is what a run was started with.
type origin struct {
	Workflow string          `json:"workflow"`
	Args     json.RawMessage `json:"args"`
	Latest   json.RawMessage `json:"latest,omitempty"` // the arguments of the last Restart
	Caller   string          `json:"caller,omitempty"` // the end user who has started it
	Seed     string          `json:"seed,omitempty"`   // its first course.Seed; see seedOfChild
	Parent   string          `json:"parent,omitempty"` // a hash of the service and key of the run that has started it
	Afresh   int64           `json:"afresh,omitzero"`  // when it, or a run above it, was last started afresh
	Bulk     bool            `json:"bulk,omitzero"`    // a retry of many runs has done that
}

// arguments returns those of the present journal.
func (o *origin) arguments() json.RawMessage {
	if o.Latest != nil {
		return o.Latest
	}
	return o.Args
}

// visibleTo reports whether a caller may see and steer the run. The empty one is trusted code.
func (o *origin) visibleTo(caller string) bool { return caller == "" || caller == o.Caller }

// summary is what the query for a run's result needs.
type summary struct {
	workflow, caller string // as in the origin
	ending
}

func (run *summary) visibleTo(caller string) bool { return caller == "" || caller == run.caller }

// ending is the stored outcome of a run.
type ending struct {
	outcome[json.RawMessage]
	// Private says that the problem is a step's unexpected failure, whose text may quote the data of other keys.
	Private bool `json:"private,omitzero"`
}

func endingOf(value json.RawMessage, failure error) ending {
	e := ending{outcome: outcome[json.RawMessage]{Ended: true, Value: value, Problem: typed.ProblemOf(failure)}}
	e.Private = slices.ContainsFunc(problemsIn(failure), func(p *typed.Problem) bool { return !p.Declared && p.Status >= 500 })
	return e
}

// problemFor returns the problem as a caller may see it. The empty one is trusted code.
func (e *ending) problemFor(caller string) *typed.Problem {
	if caller == "" || !e.Private {
		return e.Problem
	}
	shown := *e.Problem
	shown.Detail = "a step of the run has failed: an operator finds the cause under the run's key"
	return &shown
}

// header is the state of a run beside its journal. Times count microseconds since 1970.
type header struct {
	ID       string          `json:"id"` // random, and another after a Restart
	Workflow string          `json:"workflow"`
	State    State           `json:"state"`
	Started  int64           `json:"started"`
	Ended    int64           `json:"ended,omitzero"`
	Latest   int64           `json:"latest,omitzero"`   // the time of the last outcome or signal; see nextTime
	Waiting  []int           `json:"waiting,omitempty"` // the steps whose outcome lets the function go on
	Changes  map[string]bool `json:"changes,omitempty"` // what Run.Has has answered
	Parents  []parent        `json:"parents,omitempty"`
	Child    bool            `json:"child,omitzero"` // only parents have started it
	Overdue  bool            `json:"overdue,omitzero"`
	Held     *hold           `json:"held,omitempty"`

	Canceled   int64      `json:"canceled,omitzero"`     // when the last cancel was asked for
	CanceledAt *waitPoint `json:"canceled_at,omitempty"` // the wait that it has ended
	Cancels    int        `json:"cancels,omitzero"`      // all so far, also before a Restart

	CanceledByParent bool `json:"canceled_by_parent,omitzero"` // only its parent has cancelled it
	Withdrawn        bool `json:"withdrawn,omitzero"`          // a cancel or a kill has come after its failure
	Exhausted        bool `json:"exhausted,omitzero"`          // it has failed because a step ran out of tries
	RetriedAlone     bool `json:"retried_alone,omitzero"`      // it is no Child until its parent comes back to it
	Retries          int  `json:"retries,omitzero"`

	FormerParents []parent `json:"former_parents,omitempty"` // those that have got its last failure

	Course  course `json:"course,omitzero"`
	Closing bool   `json:"closing,omitzero"` // it was killed, and has open steps left to cancel

	Gathering gathering `json:"-"` // only the packed layout stores it
}

func (h *header) isChild() bool { return h.Child || h.RetriedAlone }

// hold says why a run is held.
type hold struct {
	Since  int64  `json:"since"`
	Reason string `json:"reason"`
	// Known says that the course tells whether the run was undoing. It does not if release 4 has held the run.
	Known bool `json:"known,omitzero"`
}

// waitPoint names a wait: the function had taken Taken steps, and waited for Step.
type waitPoint struct {
	Taken int `json:"taken"`
	Step  int `json:"step"`
}

// parent is a step of another run that waits for this one.
type parent struct {
	Service string `json:"service"`
	Key     string `json:"key"`
	Tag     string `json:"tag"`
}

// replaces reports whether earlier is a step of p's key that is gone: by a Restart, with its run, or by a restore.
func (p *parent) replaces(earlier parent) bool {
	now, then := parseTag(p.Tag), parseTag(earlier.Tag)
	return p.sameKey(earlier) && (now.run != then.run || now.index == then.index)
}

func (p *parent) sameKey(other parent) bool { return other.Service == p.Service && other.Key == p.Key }

func newID() string { return strconv.FormatUint(rand.Uint64(), 36) }

// nextTime returns the time of something that happens to the run now. These times rise strictly, so they order
// the outcomes for Run.First whatever the clocks do.
func (h *header) nextTime(tx *ringcore.Tx) int64 {
	h.Latest = max(h.Latest+1, tx.Now().UnixMicro())
	return h.Latest
}

// tag names a step: in its answer, and as its timer or task. It has the run's ID and the step's ticket, so that no
// answer reaches another step in the same place.
//
// Ticket and index are one number. Release 4 looks the step up by the lower 32 bits, and fails on its format. So it
// keeps an answer that it cannot take, where it would drop one with a tag of another form.
func (h *header) tag(s *step) string {
	digits := strconv.AppendUint(make([]byte, 0, 20), uint64(s.ticket)<<32|uint64(s.index), 10)
	return "workflow." + h.ID + "." + string(digits)
}

// place is where the step of a tag is, if it still exists.
type place struct {
	run   string // header.ID
	index int
}

func parseTag(tag string) place {
	run, digits, _ := strings.Cut(strings.TrimPrefix(tag, "workflow."), ".")
	number, _ := strconv.ParseUint(digits, 10, 64) // else no step has this tag
	return place{run: run, index: int(uint32(number))}
}

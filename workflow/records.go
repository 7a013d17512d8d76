package workflow

import (
	"encoding/json"
	"math/rand/v2"
	"strconv"
	"strings"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// A run is entries of its key's maps, which leaves the key's own state to the author.
const (
	runMap     = "workflow"         // the next two entries
	originKey  = "origin"           // written at the start
	outcomeKey = "outcome"          // written at the end
	headerMap  = "workflow.header"  // apart, since a write wakes all who follow a query of its map
	headerKey  = "header"           // written by each turn
	stepsMap   = "workflow.steps"   // the journal; see journal.go
	valuesMap  = "workflow.values"  // its long values
	signalsMap = "workflow.signals" // those that are unread; see signal.go

	earlyCancelsMap = "workflow.canceled" // the tags of steps whose cancel has come before their start
)

var (
	origins  = typed.Map[origin]{Name: runMap}
	headers  = typed.Map[header]{Name: headerMap}
	outcomes = typed.Map[outcome[json.RawMessage]]{Name: runMap}

	earlyCancels = typed.Map[none]{Name: earlyCancelsMap}
)

// origin is what a run was started with.
type origin struct {
	Workflow string          `json:"workflow"`
	Args     json.RawMessage `json:"args"`
	Latest   json.RawMessage `json:"latest,omitempty"` // the arguments of the last Restart
	Caller   string          `json:"caller,omitempty"` // the end user who has started it
}

// visibleTo reports whether a caller may see and steer the run. The empty one is trusted code.
func (o *origin) visibleTo(caller string) bool { return caller == "" || caller == o.Caller }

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

	Canceled   int64      `json:"canceled,omitzero"`     // when that was asked for
	CanceledAt *waitPoint `json:"canceled_at,omitempty"` // the wait that has returned ErrCanceled
}

// hold says why a run is held.
type hold struct {
	Since  int64  `json:"since"`
	Reason string `json:"reason"`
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

// replaces reports whether earlier is a step of p's key from before a Restart or from a former run. Nobody waits for it.
func (p *parent) replaces(earlier parent) bool {
	tagPrefix := strings.TrimRight(p.Tag, "0123456789")
	return earlier.Service == p.Service && earlier.Key == p.Key && !strings.HasPrefix(earlier.Tag, tagPrefix)
}

func newID() string { return strconv.FormatUint(rand.Uint64(), 36) }

// nextTime returns the time of something that happens to the run now. These times rise strictly, so they order
// the outcomes for Run.First whatever the clocks do.
func (h *header) nextTime(tx *ringcore.Tx) int64 {
	h.Latest = max(h.Latest+1, tx.Now().UnixMicro())
	return h.Latest
}

// tag names a step: in its answer, and as its timer or task. It has the run's ID, so that no answer reaches a later
// run of the same key.
func (h *header) tag(index int) string { return h.tagPrefix() + strconv.Itoa(index) }

func (h *header) tagPrefix() string { return "workflow." + h.ID + "." }

// indexOf undoes tag; false for a tag of another run.
func (h *header) indexOf(tag string) (int, bool) {
	digits, ours := strings.CutPrefix(tag, h.tagPrefix())
	index, err := strconv.Atoi(digits)
	return index, ours && err == nil
}

func clearMaps(tx *ringcore.Tx, names ...string) {
	for _, name := range names {
		tx.Map(name).DeleteRange(nil, nil)
	}
}

package workflow

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/ringcore/ringcore"
)

// course says what the steps of one journal mean, by their places. It is part of the header, whose unknown fields
// release 4 keeps. So it also protects runs whose steps are of format 1.
type course struct {
	Of     string `json:"of"`     // the header's ID. It is another if release 4 has restarted the run since
	Format int    `json:"format"` // of new steps
	Seed   string `json:"seed"`   // from which the IDs of the steps follow

	ChangedFrom    map[string]int `json:"changed_from,omitempty"`    // the first step under each change that the run has
	UndoFrom       *int           `json:"undo_from,omitempty"`       // the first step that undoes, or unknownStep; nil until the run has failed
	CanceledBefore []waitPoint    `json:"canceled_before,omitempty"` // the waits that cancels have ended, before header.CanceledAt

	// Unordered has the names of the steps whose arguments have differed in a replay: true if they vary like the keys of a map.
	Unordered map[string]bool `json:"unordered,omitempty"`
	// Carried has the fields of the arguments that the release which restarted the run did not read.
	Carried []string `json:"carried,omitempty"`
	// Undos is how many Undo functions the last replay has registered before it failed.
	Undos int `json:"undos,omitzero"`
	// LostUndo says that this number has fallen since the run began to undo its steps.
	LostUndo bool `json:"lost_undo,omitzero"`
	// RiskyChild says that a child has told the run that it is not safe to repeat; see riskychild.go.
	RiskyChild bool `json:"risky_child,omitzero"`
	// FailedChild is the key of the last child that had failed before the run started afresh.
	FailedChild string `json:"failed_child,omitempty"`

	Again        []int      `json:"again,omitempty"`         // the failed steps that a retry has yet to begin again, in order
	AgainAfresh  bool       `json:"again_afresh,omitzero"`   // the children among them may start afresh
	AgainBulk    bool       `json:"again_bulk,omitzero"`     // see retryOptions.Bulk
	Dormant      []int      `json:"dormant,omitempty"`       // the failed steps that begin again at a wait; see dormant.go
	LateChildren []int      `json:"late_children,omitempty"` // the children that have completed after their cancel, since the last retry
	SkippedUndos []undoCall `json:"skipped_undos,omitempty"`
	Logged       int        `json:"logged,omitzero"` // the first Run.position whose lines are not logged yet
}

// unknownStep is the UndoFrom of a run that has failed under release 4, until a replay finds the place.
const unknownStep = -1

// beginCourse is for an empty journal.
func (t *turn) beginCourse(seed string) {
	t.header.Course = course{Of: t.header.ID, Format: format1, Seed: seed}
	if t.tx.Capability(journalCapability) > 0 {
		t.header.Course.Format = format2
	}
}

// adoptCourse adds what release 4 has not recorded.
func (h *header) adoptCourse() {
	if h.Course.Of != h.ID {
		h.Course = course{Of: h.ID, Format: format1, Seed: h.ID}
	}
	if h.State == Undoing && h.Course.UndoFrom == nil {
		h.Course.UndoFrom = new(unknownStep)
	}
}

// newSeed is for a run that is no child. If a restore brings back the timer or message that has started it, it gets the
// same seed again.
func newSeed(tx *ringcore.Tx) string {
	if cause := tx.Memo().Cause; cause != 0 {
		return derive(tx.Service(), string(tx.Key()), cause)
	}
	return newID()
}

// idOf returns the ID of a new step. After a restore the run may go another way, so the place alone is not enough.
func (w *Run) idOf(s *step, name string) string {
	return derive(w.header.Course.Seed, s.index, name, w.undoing)
}

// seedOfChild is idOf with the child's key in place of the step's index, since a restored run may reach it after other steps.
func (w *Run) seedOfChild(s *step) string {
	earlier := 0
	for _, other := range w.steps[:s.index] {
		if other.kind == childStep && other.key == s.key && other.name == s.name {
			earlier++
		}
	}
	return derive(w.header.Course.Seed, "child", earlier, s.name, s.key, w.undoing)
}

// derive returns an ID that follows from the parts. Its results must never change.
func derive(parts ...any) string {
	sum := sha256.Sum256(fmt.Appendln(nil, parts...))
	return hex.EncodeToString(sum[:12])
}

func (c *course) undoes(s *step) bool {
	return c.UndoFrom != nil && *c.UndoFrom != unknownStep && s.index >= *c.UndoFrom
}

// noteUndoing is called once undoing has an effect, or shows. Until then a release may still let the run go forward.
func (w *Run) noteUndoing() {
	if w.undoing {
		w.header.Course.UndoFrom = new(w.undoFrom)
	}
}

// noteChange records where the function has first asked for a change.
func (c *course) noteChange(name string, has bool, taken int) {
	if _, noted := c.ChangedFrom[name]; has && !noted {
		put(&c.ChangedFrom, name, taken)
	}
}

// changesOf returns the changes under which s was taken. Those that release 4 has answered count from the first step.
func (h *header) changesOf(s *step) (names []string) {
	if len(h.Changes) == 0 {
		return nil
	}
	for name, has := range h.Changes {
		if has && s.index >= h.Course.ChangedFrom[name] {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// put adds to a map that may be nil.
func put[K comparable, V any](m *map[K]V, key K, value V) {
	if *m == nil {
		*m = make(map[K]V)
	}
	(*m)[key] = value
}

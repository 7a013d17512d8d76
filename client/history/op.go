package history

import (
	"fmt"
	"math"
	"strings"
	"time"
)

// Value names what a Put wrote: no two Puts of a history write the same.
type Value uint64

// None is what is read of a key that has no value.
const None Value = 0

// Kind says what an operation does.
type Kind uint8

// The kinds of operations.
const (
	Get Kind = iota
	Put
	Delete
)

func (k Kind) String() string { return [...]string{"get", "put", "delete"}[k] }

// Outcome says how an operation ended.
type Outcome uint8

// The outcomes. A Get that ends other than OK says nothing.
const (
	OK     Outcome = iota // acknowledged
	Failed                // surely without effect
	Maybe                 // it may take effect, now or later, or never
)

func (o Outcome) String() string { return [...]string{"ok", "failed", "maybe"}[o] }

// Op is an operation on one key. The times are those of one clock, for instance
// since the History was made.
type Op struct {
	Client     int
	Key        string
	Kind       Kind
	Value      Value // what a Put wrote or a Get has read
	Outcome    Outcome
	Start, End time.Duration
}

// Call is an operation under way.
type Call struct {
	Op
	history *History
	write   *write // nil for a Get
}

// forever is the end of what has not ended, or not surely.
const forever = time.Duration(math.MaxInt64)

// String tells the operation in one line.
func (o *Op) String() string {
	what := fmt.Sprintf("%s by client %d", o.Kind, o.Client)
	switch {
	case o.Kind == Put:
		what = fmt.Sprintf("put of value %d by client %d", o.Value, o.Client)
	case o.Kind == Get && o.Value == None:
		what += " found nothing"
	case o.Kind == Get:
		what += fmt.Sprintf(" found value %d", o.Value)
	}
	if o.End == forever {
		return fmt.Sprintf("%s, from %s, not ended", what, moment(o.Start))
	}
	return fmt.Sprintf("%s, %s to %s, %s", what, moment(o.Start), moment(o.End), o.Outcome)
}

func moment(d time.Duration) string { return fmt.Sprintf("%.6fs", d.Seconds()) }

// Fault is what is wrong with an answer.
type Fault string

// The faults; the package comment says what they mean.
const (
	Lost        Fault = "lost"
	NotFound    Fault = "not_found"
	Resurrected Fault = "resurrected"
	Stale       Fault = "stale"
	Phantom     Fault = "phantom"
	Duplicate   Fault = "duplicate"
	Missing     Fault = "missing"
)

// Violation is an answer that no correct cluster gives, and the operations that show it.
type Violation struct {
	Fault Fault
	Key   string
	Ops   []Op // the wrong answer, what it had read if that is known, what had replaced that, the Get that shows it
}

func violation(f Fault, ops ...*Op) *Violation {
	v := &Violation{Fault: f, Key: ops[0].Key}
	for _, o := range ops {
		v.Ops = append(v.Ops, *o)
	}
	return v
}

// add names w and the Get that shows it in force.
func (v *Violation) add(w *write) {
	if w.end == never { // the initial Delete
		return
	}
	v.Ops = append(v.Ops, w.op)
	if w.seen != nil {
		v.Ops = append(v.Ops, *w.seen)
	}
}

// String tells the violation in one line.
func (v *Violation) String() string {
	ops := make([]string, len(v.Ops))
	for i := range v.Ops {
		ops[i] = v.Ops[i].String()
	}
	return fmt.Sprintf("%s: key %q: %s", v.Fault, v.Key, strings.Join(ops, "; "))
}

// kept is how many violations a Report tells in full.
const kept = 100

// Report is the verdict on a history.
type Report struct {
	Gets, Puts, Deletes uint64 // completed, with any outcome
	Maybe, Failed       uint64 // of the Puts and Deletes
	Listings            uint64
	Faults              map[Fault]uint64 // none if all is well
	Violations          []Violation      // the first hundred
}

func (r *Report) note(v *Violation) {
	if v == nil {
		return
	}
	r.Faults[v.Fault]++
	if len(r.Violations) < kept {
		r.Violations = append(r.Violations, *v)
	}
}

func (r *Report) count(o *Op) {
	switch o.Kind {
	case Get:
		r.Gets++
		return
	case Put:
		r.Puts++
	case Delete:
		r.Deletes++
	}
	switch o.Outcome {
	case Maybe:
		r.Maybe++
	case Failed:
		r.Failed++
	}
}

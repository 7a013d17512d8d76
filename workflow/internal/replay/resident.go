package replay

import (
	"github.com/ringcore/ringcore/internal/services/txstate"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// A replay costs as much as the journal is long, so a run of n steps costs n². A resident function avoids that. At a wait
// its goroutine blocks, where another would be unwound, and the run's next turn lets it go on:
//
//	running ─ a wait ─▶ blocked ─ Play ─▶ running
//	                       └─ Dismiss ─▶ dismissed: it unwinds, as any other function does at its wait
//
// To go on must equal a replay. That holds while the steps which the function has passed are those of the journal:
//
//   - The host keeps a resident only while this node's own commands make the records; see txstate.Residents.
//   - Each turn that calls the function takes the resident first, so the journal has no step that the resident lacks.
//   - A step that is done never changes, unless a retry takes it back or the run gets a new journal. The header tells of both.
//
// The rest may have changed, so Resume takes the new header, and reads the open steps again.

// A shorter journal is cheap to replay, so its function leaves the node's room to others.
const (
	residentSteps = 8
	residentBytes = 16 << 10
)

// ResidentCapability lets tests try a resident workflow both ways, however short its runs are. Its versions are
// neverResident and alwaysResident.
const ResidentCapability = "ringcoretest.resident"

const (
	neverResident  = 1
	alwaysResident = 2
)

// presence is the state of a function's goroutine.
type presence uint8

const (
	running presence = iota // or it has ended
	blocked
	dismissed
)

// residence is what a function needs to outlast its turn.
type residence struct {
	allowed    bool
	always     bool // a test has it stay at each wait
	presence   presence
	wake       chan struct{} // gets a value once presence is no longer blocked
	replayed   int           // the steps that the journal had when the function was called
	batchBytes int           // of the batches that it has passed

	// As of its last turn.
	journal string // the header's ID
	retries int
	open    []*record.Step
}

var _ txstate.Resident = (*Replay)(nil)

// AllowResidence precedes Play. The caller must then call Stay or Leave.
func (r *Replay) AllowResidence() {
	tested := r.Tx.Capability(ResidentCapability)
	r.residence = residence{allowed: tested != neverResident, always: tested == alwaysResident, replayed: len(r.Steps)}
}

// CountBatch notes that the function has got the items and outcomes of a batch.
func (r *Replay) CountBatch(b *record.Batch) {
	const outcomeBytes = 32
	r.residence.batchBytes += b.ItemBytes + b.ResultBytes + outcomeBytes*b.Items
}

// valueBytes is the size of all that the function has been given.
func (r *Replay) valueBytes() int {
	return len(r.Origin.Arguments()) + r.bytesRead + r.residence.batchBytes
}

// weight estimates the memory of a blocked function. It supposes that the function keeps every value.
func (r *Replay) weight() int64 {
	const stackBytes, stepBytes = 32 << 10, 512
	return int64(stackBytes + stepBytes*len(r.Steps) + len(r.Origin.Args) + len(r.Origin.Latest) + r.valueBytes())
}

// mayStay reports whether the function blocks at the end of this turn.
func (r *Replay) mayStay() bool {
	long := len(r.Steps) >= residentSteps || r.valueBytes() >= residentBytes
	worthwhile := long || r.residence.always
	return r.residence.allowed && worthwhile
}

// awaitRoom precedes a new step. One long outcome fills a turn, and BeforeWrite would then unwind the function after each.
func (r *Replay) awaitRoom() {
	for r.Store.Full() && r.mayStay() && !panicking() {
		r.matcher().checkAllTaken("goes another way")
		r.endTurn(Yields)
	}
}

// endTurn returns in a later turn if the function is resident, and else not at all.
func (r *Replay) endTurn(why Stop) {
	if !r.mayStay() {
		r.Interrupt(why)
	}
	res := &r.residence
	if res.wake == nil {
		res.wake = make(chan struct{}, 1)
	}
	r.Stopped = why
	res.presence = blocked
	r.paused <- struct{}{}
	<-res.wake
	if res.presence == dismissed {
		panic(unwinding{})
	}
	r.proceed()
}

// Stay hands a blocked function to the host, after its turn has saved the run. It reports false if the function is not
// blocked after a sound turn, or the node has no room.
func (r *Replay) Stay() bool {
	res := &r.residence
	if res.presence != blocked || r.Stopped == Misfits || r.Tx.Err() != nil {
		return false
	}
	if res.always {
		r.Tx.Logger().Debug(ResidentCapability) // CrashAtEachStep then tries the other way too
	}
	res.journal = r.Header.ID
	res.retries = r.Header.Retries
	res.open = res.open[:0]
	for _, s := range r.Steps {
		s.Shed()
		if !s.Done() {
			res.open = append(res.open, s)
		}
	}
	host := r.Residents()
	r.Run = record.Run{} // it ends with the command
	return host.KeepResident(r, r.weight())
}

// Resume prepares a resident function for Play in another turn. It reports false if the run must be replayed instead.
//
// That is also so whenever the journal has doubled. Otherwise a function that is not deterministic would be found only
// at the next failover, together with all its other runs. These replays together read each step twice at most.
func (r *Replay) Resume(run record.Run) bool {
	res := &r.residence
	doubled := len(r.Steps) >= 2*max(res.replayed, residentSteps)
	if doubled || run.Header.ID != res.journal || run.Header.Retries != res.retries {
		return false
	}
	for _, s := range res.open {
		stored := run.Store.LoadStep(s.Index)
		if stored == nil {
			return false
		}
		stored.Seen = s.Seen
		*s = *stored // the function's futures point to s
	}
	r.Run = run
	return true
}

// goOn is Execute for a function that is blocked.
func (r *Replay) goOn() {
	r.Stopped = NotStopped
	r.begun = 0
	r.waiting = nil
	r.behind = len(r.Header.Waiting) > 0
	r.escapes.over.Store(false)
	r.residence.presence = running
	r.residence.wake <- struct{}{}
	r.awaitPause()
}

// Dismiss implements txstate.Resident, for a function that is blocked.
func (r *Replay) Dismiss() <-chan struct{} {
	r.residence.presence = dismissed
	r.residence.wake <- struct{}{}
	return r.paused
}

// Leave unwinds the function if it is blocked, and waits for its deferred calls.
func (r *Replay) Leave() {
	if r.residence.presence == blocked {
		<-r.Dismiss()
	}
}

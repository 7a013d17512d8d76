package tasks

import "github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"

// Step is the part of a leader's step that moves tasks on: TakeOutcomes, then Pick.
type Step struct {
	Outcomes []Outcome         // the step leaves those that it has not taken
	Running  map[uint64]uint64 // by Identity, the Time of the tasks that run, or whose outcome waits
	Backlog  Backlog           // Pick moves it on

	Elsewhere map[uint64]bool // by Identity, the tasks whose tries have begun under an earlier lead, and still run
	Doubted   uint64          // tasks up to this ID may be running on a node that has not answered

	ClassOf func(*calls.Call) Class
	Loads   Loads // Pick adds to them
	Queued  []Queued
	Claim   func(Class) bool // takes a place for a task of a class with AtOnce
	Served  func(Class) bool // whether a worker asks for the tasks of a Remote class

	// Pick sets these.
	Start  []calls.Call           // the tasks to run
	Found  map[Class][]calls.Call // the tasks that are to wait in a Queue
	Moved  []Move
	Passed uint64 // Pick lowers it to the Time of the tasks that it leaves to a try Elsewhere

	ClaimBytes int // of the records that the step writes again with a claim
}

// MaxClaimBytes is the size of claimed records after which a command claims no more.
const MaxClaimBytes = 256 << 10

// MustClaim reports whether a new try of c must claim it first, because an earlier one may still count.
func (s *Step) MustClaim(c *calls.Call) bool {
	return (c.Claim.Token != 0 || c.LostTry != 0 || c.ID <= s.Doubted) && !c.Claim.OnWorker() // a worker's try is adopted
}

// ClaimSize is about how many bytes a claim of c writes.
func ClaimSize(c *calls.Call) int {
	const fixed = 128
	return fixed + len(c.Bucket) + len(c.Key) + len(c.Name) + len(c.Error) + len(c.Body)
}

// Move is a record with the Identity of a running task, and another Time. Pick passes it by, so it must be found again
// once the outcome is taken.
type Move struct{ Identity, Time uint64 }

// TakeOutcomes takes as many outcomes as fit into one turn of r.
func (s *Step) TakeOutcomes(store calls.Store, r calls.Runner) error {
	over := calls.Turn(r)
	for size := 0; len(s.Outcomes) > 0 && size < calls.MaxBody && !over(); s.Outcomes = s.Outcomes[1:] {
		o := &s.Outcomes[0]
		result, err := o.take(store)
		if result != nil {
			err = store.Run(r, result)
		}
		if err != nil {
			return err
		}
		if o.Err != nil { // the task is stored again
			size += len(o.Task.Body) + len(o.Err.Error())
		}
	}
	return nil
}

// StoreOutcomes takes the Outcomes of a paused service, before TakeOutcomes. A result waits in the queue, where it outlasts a
// change of leader.
func (s *Step) StoreOutcomes(store calls.Store) error {
	for size := 0; len(s.Outcomes) > 0 && size < calls.MaxBody; s.Outcomes = s.Outcomes[1:] {
		o := &s.Outcomes[0]
		size += len(o.Then) + len(o.Task.Body) + len(o.Task.RecordKey())
		result, err := o.take(store)
		if result != nil {
			err = enqueue(store, result)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

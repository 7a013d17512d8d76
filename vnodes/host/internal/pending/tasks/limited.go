package tasks

import "github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"

// maxFoundBytes is how much of a class one step finds for its Queue.
const maxFoundBytes = 1 << 20

// Queued is a task of a Queue that a step is to look up.
type Queued struct {
	Key   string // of its record
	Taken bool   // it is to start, with a permit or as overdue; otherwise the step only checks that it is still there
	Fate  Fate   // Pick sets it
}

// Fate is what has become of a Queued task.
type Fate uint8

// The fates.
const (
	Waits Fate = iota
	Starts
	Gone
)

// pickQueued comes first, so the tasks that it starts are the first of Start, in their order.
func (p *picker) pickQueued() error {
	for i := range p.Queued {
		q := &p.Queued[i]
		value, there := p.store.Tx.Get([]byte(q.Key))
		if !there {
			q.Fate = Gone
			continue
		}
		c, err := calls.Parse([]byte(q.Key), value)
		if err != nil {
			return err
		}
		runs := p.noteRunning(&c)
		switch {
		case runs: // a repeated scan has queued it again
			q.Fate = Gone
		case q.Taken && p.mayClaim(&c):
			q.Fate = Starts
			p.begin(&c)
		}
	}
	return p.store.Tx.Err()
}

// find adds c to Found. It returns false if c must wait for a later step.
func (p *picker) find(c *calls.Call, load *Load) bool {
	if load.Sorting || load.bytes >= maxFoundBytes {
		return false
	}
	if p.Found == nil {
		p.Found = make(map[Class][]calls.Call)
	}
	load.bytes += ClaimSize(c)
	p.Found[load.Class] = append(p.Found[load.Class], copyOf(c))
	return true
}

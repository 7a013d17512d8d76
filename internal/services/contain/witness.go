package contain

// Witness is told of the commands and tasks that a simulated node has run, so that a test can strike at one of them.
// Its methods must not block, and neither must the function that they return.
type Witness interface {
	// CommandRan is called before anything of the command is stored. Unless decided is nil, that is called when the
	// command is committed or refused, before its caller learns of it.
	CommandRan(Name) (decided func())
	// TaskRan is called when a task has succeeded. It reports whether the result is to be dropped, and the task run again.
	TaskRan(Name) (again bool)
	// Wrote is called with the number of records that one commit puts or deletes, on the replica that has run its command.
	Wrote(records int)
}

// TryWitness is a Witness that also strikes at the tries which a node cannot simply run again.
type TryWitness interface {
	// TryRan replaces TaskRan for a task that runs at most once, and for one that has run on a worker, which it names.
	TryRan(name Name, atMostOnce bool, worker string) Fate
}

// Fate is what a TryWitness makes of a try that has succeeded.
type Fate uint8

// The fates.
const (
	Stands     Fate = iota
	ResultLost      // the try counts as interrupted
	WorkerLost      // its worker has died before its report
)

// TryRan tells the pool's Witness of c.
func (p *Pool) TryRan(c *Call, atMostOnce bool, worker string) Fate {
	if w, ok := p.cfg.Witness.(TryWitness); ok {
		return w.TryRan(c.Name(), atMostOnce, worker)
	}
	p.TaskRan(c)
	return Stands
}

// Witnessed reports whether the pool has a Witness.
func (p *Pool) Witnessed() bool { return p.cfg.Witness != nil }

// CommandRan tells the pool's Witness of c.
func (p *Pool) CommandRan(c *Call) (decided func()) { return p.cfg.Witness.CommandRan(c.Name()) }

// TaskRan tells the pool's Witness of c.
func (p *Pool) TaskRan(c *Call) (again bool) { return p.cfg.Witness.TaskRan(c.Name()) }

// Wrote tells the Witness, which must exist.
func (p *Pool) Wrote(records int) { p.cfg.Witness.Wrote(records) }

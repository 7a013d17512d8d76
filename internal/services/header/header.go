package header

// JSONCapability says that all members read calls with the mark JSON.
const JSONCapability = "json-calls"

// LeaderCapability says that all members read the mark Leader, and refuse it from clients.
const LeaderCapability = "leader-calls"

// Marks is a set of the parts that a header can have.
type Marks uint16

// The marks, in the order in which they are written.
const (
	Leader   Marks = 1 << iota // the service's own WhileLeading calls, so the command may be Internal; never stored
	EndUser                    // a node has authenticated the caller; never stored
	TaskID                     // on the way to Tx.Start; the host moves the ID into the task's record
	Task                       // the task has an Envelope
	Queue                      // the task is for the workers of one queue
	Options                    // the task has options of its own
	Question                   // the message asks for an answer
	Once                       // the command has an idempotency key
	Paged                      // the coverage query asks for a Window
	ByRange                    // the aggregate asks one replica for a result per range of keys
	ByRecord                   // the aggregate asks a quorum for a result per record
	JSON                       // the arguments are an HTTP caller's text, to be read strictly whatever the method's codec

	// OfTask is the marks that a stored task can have.
	OfTask = Task | Queue | Options
	// Coverage is the marks of which a coverage query has at most one.
	Coverage = Paged | ByRange | ByRecord
)

// markers has the bytes that begin each mark, by the number of its bit.
var markers = [...]string{
	"\x07\x00leader", "\x09\x00end-user", "\x08\x00task-id", "\x0e\x00task-envelope", "\x06\x00queue", "\x08\x00options",
	"\x02\x00q", "\x02\x00i", "\x02\x00w", "\x02\x00p", "\x02\x00r", "\x02\x00j",
}

// Has reports whether m has any of the marks.
func (m Marks) Has(marks Marks) bool { return m&marks != 0 }

// Header is what a call says besides its method and arguments. A field counts only if Marks has its mark.
type Header struct {
	Marks
	User     []byte   // EndUser
	TaskID   []byte   // TaskID: what the task's run.ID is derived from
	Envelope Envelope // Task
	Queue    []byte   // Queue
	Options  []byte   // Options: an encoded taskcall.Options
	Asker    Asker    // Question
	Once     []byte   // Once: the idempotency key
	Window   Window   // Paged
}

// Envelope is what one task has besides its method and arguments. Most tasks have none.
type Envelope struct {
	Canceled bool   // it gets no further try
	Expired  bool   // the end of its Within has cancelled it
	Name     []byte // for Tx.Cancel; empty if it has none
	Head     []byte // of its answer, as in package question; empty unless it was asked
}

// The stored forms of Envelope.Canceled and Envelope.Expired.
const (
	stopCanceled = 1
	stopExpired  = 2
)

func (e Envelope) stop() byte {
	switch {
	case e.Expired:
		return stopExpired
	case e.Canceled:
		return stopCanceled
	}
	return 0
}

// Named reports whether the task can be cancelled by a name.
func (e Envelope) Named() bool { return len(e.Name) > 0 }

// Asked reports whether the task's outcome is an answer.
func (e Envelope) Asked() bool { return len(e.Head) > 0 }

// Needed reports whether e says anything.
func (e Envelope) Needed() bool { return e.Named() || e.Asked() }

// Asker is where the answer to a question goes.
type Asker struct {
	Service     uint32
	Bucket, Key []byte
	Head        []byte // of the answer, as in package question
}

// Window is the part of a coverage query that one replica is asked for.
type Window struct {
	From  []byte
	Items uint32 // that are not deleted
}

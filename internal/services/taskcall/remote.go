package taskcall

import (
	"context"
	"time"
)

// WorkerBit is set in the token of a try on a worker, and in no other. So the claim in a task's record says where to look
// for its try, whatever the leader's release declares.
const WorkerBit = 1 << 63

// RemoteDeclarer is a vnode whose tasks can run on workers.
type RemoteDeclarer interface {
	Remotely() Remote
}

// Remote is vnodes.Tasker.RunTask in parts. A node prepares a try and takes its result, and a worker runs the function
// in between. task is the stored body.
type Remote interface {
	// Prepare returns what the worker must know. It runs none of an author's code.
	Prepare(task []byte) (Prepared, error)
	// Space reserves the start of a batch's try, and returns how long it must wait. If that is too long, the try must
	// not run, and crowded is the command that takes its outcome.
	Space(task []byte, now time.Time) (wait time.Duration, crowded []byte)
	// Finish returns what RunTask would, had the function returned that value or failure.
	Finish(ctx context.Context, task []byte, result Value, failure error) (then []byte, err error)
	// CheckCommand fails unless a worker's try of the task may run cmd. It runs none of an author's code.
	CheckCommand(task, cmd []byte) error

	// Functions returns the names of the tasks that a worker can run, by service. It fails for methods that have no
	// place on a worker.
	Functions() (map[string][]string, error)
	// Run runs a function, within the Arounds.
	Run(ctx context.Context, run Run, service, name string, args []byte) (Value, error)
}

// Run is vnodes.Run, on which package admin must not depend.
type Run struct {
	Bucket, Key, ID      string
	Attempt, Interrupted int
}

// Prepared is a try that is about to be handed to a worker.
type Prepared struct {
	Args    Value
	Attempt int           // of a batch's try; 0 if the task's record counts the tries
	Timeout time.Duration // of the task's Policy
	Spaced  bool          // it needs Remote.Space
}

// Value is encoded arguments or a result.
type Value struct {
	Bytes  []byte
	Binary bool // it is in the task's Codec, and not JSON
}

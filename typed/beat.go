package typed

import (
	"context"

	"github.com/ringcore/ringcore/internal/services/taskcall"
)

// Beat reports that a running task is making progress (a heartbeat). ctx must be the task's context. If the [Task] sets
// Heartbeat, its function must call Beat at least once in each such interval.
//
// Any other task may call Beat too, including a task of a service that is written without this package. The cluster's
// status normally warns of a try (attempt) that runs for a long time, but does not if the try calls Beat at least once
// a minute.
//
// note is a progress message, such as "page 12 of 40". Operators see the first 200 bytes of the latest note in the list
// of pending calls, and on the console's page for a workflow run. The note is not stored, so the next try cannot read
// it. To let a retry resume where an earlier try stopped, store the position with [Command.FromTask].
//
// Beat does no I/O, and may be called from any goroutine. It does nothing if ctx is not the context of a task.
func Beat(ctx context.Context, note string) {
	if try, ok := taskcall.TryOf(ctx); ok {
		try.Beat(note)
	}
}

package typed

import (
	"context"

	"github.com/ringcore/ringcore/internal/services/taskcall"
)

// Beat reports that the task which ctx belongs to is making progress (a heartbeat). A [Task] with a Heartbeat must call
// it at least that often. Any other task may, also that of a hand-written vnode: the cluster's status does not warn of
// a long try while it beats once a minute.
//
// Operators see the first 200 bytes of the last note, such as "page 12 of 40", among the pending calls and on the page
// of a workflow's run. Nothing is stored, so the next try does not get the note. To resume where a try has stopped,
// store its position with [Command.FromTask].
//
// Beat costs no I/O, and may be called from any goroutine. It does nothing if ctx belongs to no task.
func Beat(ctx context.Context, note string) {
	if try, ok := taskcall.TryOf(ctx); ok {
		try.Beat(note)
	}
}

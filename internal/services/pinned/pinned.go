// Package pinned marks the commands that a call of WhileLeading sends to its own vnode.
//
// A router retries a command until its deadline, also when its caller has stopped waiting, and follows the partition's lead to
// other nodes. A deposed leader's last command could so change the memory of its successor. A pinned command is never sent to
// another node, and does not begin to run after the call of WhileLeading has ended.
package pinned

import "context"

// Context is the context of a pinned command. A router sees the mark only if no other context wraps this one.
type Context struct {
	context.Context
	Tenure context.Context // that of the call of WhileLeading
}

// Ended explains the failure of a pinned command.
const Ended = "the command was for the vnode of a leadership that has ended"

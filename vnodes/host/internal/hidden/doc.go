// Package hidden is the records that the toolkit keeps among a service's own, and the queue of deferred calls that
// is built of them.
//
// A hidden record is written by a command like any other, so it is committed, replicated, moved and backed up with
// the command's effect. Its key begins with [Prefix], and the service's Tx neither shows nor accepts such keys. The
// functions here take a Tx that does. They do no I/O and start no goroutine.
//
// A deferred [Call] is a timer, a message or a task. Each waits in a [Lane], a range of keys in the order of time.
// Whatever runs a call deletes it in the same command, so it takes effect once:
//
//	queue.go     a service's command adds calls, and cancels timers by their names (names.go)
//	step.go      a command of the partition's leader runs what is due, and picks messages and tasks
//	batch.go     that step numbers messages, and deletes those that have run; it says why each runs once
//	deliver.go   the target's command runs a batch of messages
//	pair.go      messages whose method is missing wait at their target
//	operator.go  an operator's command parks, retries or drops a call
//	list.go      a coverage query lists calls
//
// A [Map] is an owner's ordered records (map.go). Its header says which are deleted (mapheader.go), and calls in the
// queue remove those and the expired ones (chore.go). restore.go brings all this back from a backup.
//
// keys.go has the stored format, and place.go says where each record belongs in a ring of another size.
package hidden

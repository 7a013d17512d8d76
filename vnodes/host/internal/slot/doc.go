// Package slot is the core of a host: the [Table] of this node's slots, and the [Vnode] that serves each.
//
// # The table
//
// It has the installed ring and each slot's [State], in which the parts note what keeps the slot from serving: it
// waits for hints, is being filled, or is damaged. From these the table derives the slot's [Gate].
// A part changes the state with Update, and then calls RefreshGate.
//
// # A vnode
//
// It starts at its first use, and opens its store only when a record is needed. Dispatch runs a request at once if it can
// (prompt.go, query.go). Otherwise the request waits for the turn in package inbox; busy.go and overload.go tell of a worker
// that is behind.
//
// With the turn, handle takes the request through four stages, in this order. Each lets it go on, holds it or refuses it.
//
//	stage           file         holds                                                    in
//	passLinks       links.go     a command, while a replica's link or commit log is full  backlog.Queue
//	passAdmission   requests.go  any request, as admission.Decide says of facts.go        package held, or the log
//	passDisk        pressure.go  a write, while a disk is behind                          package diskqueue
//	passDeliveries  pace.go      a delivery of messages, behind callers                   package deliveries
//
// Whichever stage has held a request, it resumes at the start of handle. After the last stage, serve runs it:
//
//	log.go        an exact one goes to the slot's [Log]; see below
//	command.go    any other command runs, hands out its effect, and is appended
//	merge.go      an effect is merged; Append is the only way in which the records of a serving slot change
//	standby.go    an import is merged
//	deferred.go   timers and messages run as parts of a command, in short turns (pace.go, lull.go)
//
// Every command runs in execute, in command.go. An exact one gets there by way of package exact: serve hands it to Log.Serve, which
// calls back [Turn.RunLogged] if this replica leads. The writes return to the log, which appends them once they are committed.
//
// # The user's code
//
// A handler's Tx is backed by a commandTx, a queryTx or a coverTx (tx_*.go). The three share a txn, and read through its
// reader. Only a commandTx can write. Two wrappers lie in between: visible hides the toolkit's records, and watchedHost
// shuts out a handler that has been abandoned. The files workflow_*.go have what only workflows need.
//
// # Features
//
// What has to learn of a vnode's writes, of its gates or of its end registers an [Observer], and keeps its state in a
// package of its own.
//
// The table knows the replicated log only as [Logs] and [Log], and nothing of handoff, hints or repair. Those merge
// records with MergeFrom or bring them in a [Copy], read the store, and change the gate's phase.
//
// # Concurrency
//
// A vnode's turn is held to run one request or function, by its worker or by a caller that finds it idle. What needs the
// turn is a method of [Turn], which Do, Post and Await pass in. Any goroutine may call an exported method of [Vnode]. Queries run beside the
// turn, most of them in a pool (query_pooled.go) and on a snapshot (query_snapshot.go). The table owns that pool and
// the workers, and Close waits for them. A worker has a goroutine only while it has had a message lately.
package slot

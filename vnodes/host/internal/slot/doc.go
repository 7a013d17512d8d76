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
// It starts at its first use, and opens its store only when a record is needed. A request takes this way:
//
//	vnode.go      Dispatch: run it here and now (prompt.go, query.go), or queue it for the worker
//	workers.go    it waits for the turn in package inbox; busy.go and overload.go tell of a worker that is behind
//	facts.go      the gate and the other facts go to admission.Decide
//	links.go      a command waits while its replicas' links or commit logs are full
//	requests.go   by its verdict the request is served, held (package held) or refused
//	pressure.go   a write waits while a disk is behind (package diskqueue)
//	log.go        an exact one goes to the slot's [Log], which has it run and stores its writes
//	command.go    any other command runs, hands out its effect, and is appended
//	merge.go      an effect is merged; Append is the only way in which the records of a serving slot change
//	standby.go    an import is merged
//	deferred.go   timers and messages run as parts of a command, in short turns (pace.go, lull.go)
//	tx.go         the user's code reads and writes through a txn, which hides the toolkit's records (hidden.go)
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
// A vnode's turn is held to run one request or function, by its worker or by a caller that finds it idle. A method
// marked "Worker only" needs the turn: call it from Do, Post or Await. Queries run beside the turn, most of them
// in a pool (query_pooled.go) and on a snapshot (query_snapshot.go). The table owns that pool and
// the workers, and Close waits for them. A worker has a goroutine only while it has had a message lately.
package slot

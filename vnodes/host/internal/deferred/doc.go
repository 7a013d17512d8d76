// Package deferred makes timers, messages and tasks happen. The packages in ../pending have their records, and what a command
// does with those:
//
//	calls      what all three share: the record, the counts, retries and parking
//	timers     setting and cancelling, and running what is due
//	messages   outboxes and deliveries, and why each message runs exactly once
//	tasks      picking tasks, and taking their outcomes
//	places     how many tasks with AtOnce run on the node
//	operator   parking, retrying or dropping a call by hand
//
// This package decides when those commands run, sends the batches of messages, and runs the tasks. Those with a Limit
// first wait for a permit: see limits.go.
//
// Every replica knows when its partition's next call is due, from the writes that pass its vnode. At that time it asks
// its vnode for a step: an internal command that runs what is due, and that only a leader accepts. So a follower does
// nothing, unless there is no leader: then its request starts an election. Nothing here must survive a crash or a
// change of leader. A step that is repeated finds its work done, and a batch that is delivered again is dropped by its
// target.
//
// Messages seldom need a step: a leader ends its commands with a dispatch, which deletes what is delivered and picks the
// next batches. See sender.go and dispatch.go.
//
// A slot (this node's replica of a partition) with deferred calls has a runner: one goroutine, which ends when none is
// left. Deliveries and tasks have goroutines of their own. The host waits for all of these through env.Env.Tasks,
// except for the tries (attempts) of tasks, which belong to the node's tries.Table and outlast their runner: see
// relay.go for their side of a change of leader, and lead.go for the new leader's. tasktry.go has the way of a try,
// whether its function runs on the node or on a worker. The package uses no other part of the host.
package deferred

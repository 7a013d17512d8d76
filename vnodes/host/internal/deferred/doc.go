// Package deferred makes timers, messages and tasks happen. Package hidden has their records and the commands that
// change them; this package decides when those commands run, delivers messages, and runs tasks.
//
// Every replica knows when its partition's next call is due, from the writes that pass its vnode. At that time it
// asks its vnode for a step, which only a leader runs. So a follower does nothing, unless there is no leader: then
// its request has one elected. Nothing here must survive a crash or a change of leader. A step that is repeated finds
// its work done, and a batch that is delivered again is dropped by its target.
//
// A slot with deferred calls has a runner: one goroutine, which ends when none is left. Deliveries and tasks have
// goroutines of their own. All are tasks of the env. The package uses no other part.
package deferred

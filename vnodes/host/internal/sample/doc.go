// Package sample warns of workflow runs that this release would hold, before they wake. A run may sleep for days, while
// more runs start on the faulty code.
//
// Soon after a start, the node replays some open runs of its own replicas, leaders and followers alike. Code does not
// change while a process runs, so one sample is enough: if it is clean, the package does nothing more. A misfit is
// watched until its run changes, and another is then looked for. Runs that an older node advances during a rollout are in
// the sample of that node, once it is upgraded.
//
// The sample must not harm a node that would otherwise serve:
//
//   - It replays a read-only copy of a run, outside the partition's worker, so it writes nothing and delays no call.
//   - It reads and replays bounded amounts, and rests between them; see pick.go.
//   - A function that hangs, or has ended the process, ends the sample of its service; see replay.go.
//
// Each service with workflows has one goroutine, which belongs to the host's Env. Only one works at a time.
package sample

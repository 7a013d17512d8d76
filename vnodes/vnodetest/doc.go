// Package vnodetest checks that a service keeps what it promises as a user of
// package vnodes. Call [Run] from a test of the service:
//
//	func TestCounterIsAVnode(t *testing.T) {
//		vnodetest.Run(t, counters, vnodetest.Inputs{
//			Commands: []ringcore.Call{{Key: []byte("a")}, {Key: []byte("a")}, {Key: []byte("b")}},
//			Queries:  []ringcore.Call{{Key: []byte("a")}},
//		})
//	}
//
// It runs the service's vnodes on a node of its own without network, and checks
// the laws that apply to what the vnode can do:
//
//   - all that counts is in the records: a restart between two commands changes no
//     reply and no record, nor does one between two queries. A change of leader is
//     such a restart;
//   - queries write nothing, change nothing, and may run beside commands (run the
//     test with -race);
//   - coverage items come in key order, each once, with the stamp of their record;
//     with several replicas what was there once stays, if only as deleted;
//   - an emit that fails ends Cover with its error;
//   - Merge is idempotent, commutative, associative and pure, keeps the newer stamp,
//     and leaves a record as it is when it merges one that a command has replaced by it;
//   - Merge loses no update: of two commands that run concurrently on two replicas both
//     show in the merged record, unless one hides the other in a serial order too; if both
//     orders give the same record, the merge gives that record;
//   - Resolve does not depend on the order or the repetition of replies;
//   - replicas that have taken the same effects, in whatever order, answer the same, and
//     what a coverage query or Resolve makes of two replicas is what the merged one says;
//   - a command that says that it is blind does the same on an empty vnode;
//   - a malformed request causes no panic. If it fails, then with a *wire.Error, unless
//     some of the inputs get other errors too.
//
// A plain vnode, without Merge or Blind, is exact with any number of replicas, and the laws of
// merging do not apply to it. Tx.Now advances by a second with each command.
//
// Maps work as on a node. If the commands set timers or send messages to this service, the laws are
// checked once more, with up to 32 of those running after the commands, each at its time. Tasks run only
// with [Inputs.RunTasks]. Test retries, and messages to other services, with ringcoretest.Simulate.
//
// Warnings, such as that of a record outside its key's partition, fail no test. They are logged, which go test
// shows with -v or a failure.
//
// Replies and writes may contain random numbers and the machine's time. When two outcomes
// differ, the comparison is repeated, and only a part that differs in the same way every time
// counts. Take the time that decides anything, such as an expiry, from Tx.Now.
//
// The laws are tried on the given inputs, not proved: include every kind of command.
package vnodetest

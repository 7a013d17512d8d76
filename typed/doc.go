// Package typed lets a service use Go types instead of bytes: the commands, queries and coverage queries of a service
// are declared once, as values, and both the service and its callers use those declarations. A command changes the
// state of one key, a query reads it, and a coverage query scans all keys.
//
//	var enter = typed.Command[Enter, Room]{Service: "chat", Name: "enter"}
//
// A [Service] implements them with functions of a key's state:
//
//	func onEnter(tx *ringcore.Tx, room *Room, e Enter) (Room, error) {
//		room.Names = append(room.Names, e.Name)
//		return *room, nil
//	}
//
//	typed.Service("chat", enter.By(typed.Update(onEnter)), who.By(typed.Read(onWho)))
//
// A caller invokes them, on a node or through a client, and gets a typed reply:
//
//	room, err := enter.Do(ctx, node, "kitchen", Enter{Name: "ann"})
//
// A [Command], [Query], [Cover] or [Aggregate] is the declaration of a method; a [Method] is its implementation.
// [Update] and [Read] pass the key's state to a handler, a [Map] is an ordered collection for each key, and an [Index]
// finds keys by their state. A [Caller] sends calls: it is either a node, or a Go client wrapped with [Client]. A
// [Codec] turns values into bytes, JSON unless a declaration names another.
//
// A service that is built with [Service] is exact (strongly consistent): its commands and queries are linearizable,
// with any number of replicas. An [Aggregate] computes one result from all its records, on the nodes that store them:
//
//	var top = typed.Aggregate[struct{}, []Player]{Service: "game", Name: "top", Reduce: typed.Top(10, byPoints)}
//
// Nodes also serve the methods as JSON over HTTP; see docs/services/guide.md#http. [NewError] declares an error
// with a code of its own.
//
// To add lifecycle hooks or in-memory fields, embed [Methods] in your own vnode type (the object that serves one
// partition). Use [Records] to decode the records that a Cover or an Aggregate reads.
//
// # Timers, messages and tasks
//
// A command can schedule work for later, which happens if and only if the command commits. [Command.At] sets a timer.
// [Command.Send] sends a message, which runs a command on another key, and [Command.Ask] also delivers that command's
// reply to a callback.
//
// A [Task] is a background job (an activity), which may call other systems. Its function receives a [Run], whose ID
// identifies that task across its retries; it is not the ID of a workflow run. A long task reports its progress with
// [Beat] (a heartbeat), and [Around] wraps all tasks of a service (an interceptor).
//
// # Services without a leader
//
// In a leaderless service, any replica accepts writes, so replicas can disagree. If the newest write should win, build
// the service with [BlindMethods], and implement its queries with [Query.ByResolving]. If concurrent changes of a
// record should be combined, give [Mergeable] a merge function. That one function is then applied to stored records,
// replies to queries, the items of coverage queries, and aggregates:
//
//	var scores = typed.Mergeable[Tally]{Merge: mergeTallies}
//
//	return scores.Vnode(add.By(onAdd), score.Of(scores), all.Of(scores, nil))
//
// # Compatibility
//
// The names of methods, and the fields of their arguments and replies, are part of your protocol: during a rolling
// upgrade, caller and handler may belong to different releases.
//
//   - A node that lacks a method answers "not_supported". [Method.Formerly] renames a method safely.
//   - An HTTP call whose arguments have an unknown field is refused with status 400.
//   - If Go code sends an unknown field, the method runs without it, and the cluster's status warns.
//   - Unknown fields of a stored value are preserved when a program reads the value and stores it again. So a
//     release can add a field and still be rolled back. When you remove a field, retire it: see [Retiring].
//
// Use [Versioned] to change what a stored value means. See also docs/services/guide.md#release-a-change.
//
// The package starts no goroutine.
package typed

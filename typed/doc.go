// Package typed lets a service use Go types instead of bytes: the commands, queries and coverage
// queries of a service are declared once, as values, and used on both sides.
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
// A [Command], [Query], [Cover] or [Aggregate] is the declaration of a method; a [Method]
// is its implementation. [Update] and [Read] give it the key's state, a [Map] is an ordered collection for each key,
// and an [Index] finds keys by their state. A [Caller] is a node, or a client behind [Client]. A [Codec] turns
// values into bytes, JSON unless a declaration names another.
//
// Such a service is exact (strongly consistent): its commands and queries are linearizable, with any number of
// replicas. An [Aggregate] computes one result from all its records, on the nodes that store them:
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
// A command can leave work for later, which happens if and only if it commits: [Command.At] sets a timer,
// [Command.Send] runs a command at another key, [Command.Ask] also brings back its reply,
// and a [Task] calls another system. A long task reports its progress with [Beat], and [Around] wraps all tasks of a
// service.
//
// # Services without a leader
//
// To let any replica take writes, use [BlindMethods], where the newest write wins, with
// [Query.ByResolving]. Where replicas change the same record concurrently, [Mergeable] takes the
// merge rule once and applies it to records, replies, coverage items and aggregates:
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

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
// Such a service is exact: its commands and queries are linearizable, with any number of replicas.
// An [Aggregate] computes one result over all its records at the vnodes:
//
//	var top = typed.Aggregate[struct{}, []Player]{Service: "game", Name: "top", Reduce: typed.Top(10, byPoints)}
//
// Nodes also serve the methods as JSON over HTTP; see docs/services/guide.md#http. [NewError] declares an error
// with a code of its own.
//
// A vnode with hooks or fields embeds [Methods] in a type of its own. [Records] decode what a Cover or Aggregate reads.
//
// # Timers, messages and tasks
//
// A command can leave work for later, which happens if and only if it commits: [Command.At] sets a timer,
// [Command.Send] runs a command at another key, [Command.Ask] also brings back its reply,
// and a [Task] calls another system.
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
// Names are part of the protocol, and so are the fields of arguments and replies: while
// nodes are upgraded both sides may be of another version. An argument that a method lacks is refused over HTTP, and
// ignored with a warning if Go code has sent it. A method that a node does not have answers "not_supported". Stored fields that a program does not know stay
// when it reads a value and stores it again, so a release may add a field and be rolled back; see docs/services/guide.md#release-a-change.
// [Versioned] changes what a stored value means, and [Method.Formerly] renames a method.
//
// The package starts no goroutine.
package typed

package vnodes

import "context"

// Leader is a vnode that builds state in its fields, such as an index, from its records. It is for exact services
// and those with one replica; in others Lead is never called.
type Leader interface {
	// Lead is called at most once for a vnode value: on the partition's leader or only replica, before the first
	// command, and before the first read for which [Tx.Exact] is true. tx reads all committed records, refuses
	// writes, and has no key. The partition serves nothing else meanwhile.
	//
	// ctx outlives the call. It ends when this value is replaced or closed, or the replica learns that it leads no
	// more, which may be after another has taken over. An error fails the request as unavailable, and the next
	// request calls Lead on a new value.
	Lead(ctx context.Context, tx *Tx) error
}

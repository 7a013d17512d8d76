package vnodes

import "context"

// Leader is a vnode that builds state in its fields, such as an index, from its records. It is for exact services
// and those with one replica; in others Lead is never called.
type Leader interface {
	// Lead is called at most once for a vnode value: on the partition's leader or only replica, before the first
	// command, and before the first read for which [Tx.Exact] is true. tx reads all committed records, refuses
	// writes, and has no key. The partition serves nothing else meanwhile.
	//
	// ctx remains valid after Lead returns. It is cancelled when this vnode is replaced or closed, or when the replica
	// learns that it no longer leads, by which time another may have taken over. If Lead returns an error, the request
	// fails as unavailable, and the next request calls Lead on a new vnode.
	Lead(ctx context.Context, tx *Tx) error
}

// Package indexes knows whether the services' indexes are complete, and fills those that are not.
//
// Members publish marks in the metadata, which say whether an index was complete in some epoch. A [Keeper] makes this
// node's. On raft's leader it also fills the indexes, each on a goroutine that [Keeper.Run] waits for.
// docs/maintainers/protocols/indexes.md has the protocol.
package indexes

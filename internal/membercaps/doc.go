// Package membercaps reads and writes the list of strings in metadata.Member.Caps.
//
// The list was made for a member's capabilities, each a [Claim]. Every release stores all of its entries, and ignores
// those that it does not know. So other facts were put there too, where they prevent no rollback. A prefix tells
// their [Kind]. Those forms are released and must stay, but a new fact gets a field of its own behind a capability.
//
// Most entries describe their member. Some hold for the whole cluster: see [Orders].
//
// The package is apart from metadata because the Go client reads the list too, and must not link raft. It does no I/O.
package membercaps

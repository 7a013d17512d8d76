package vnodes

// Spanner is an exact vnode that takes part in operations over several partitions, such as two-phase commit.
// Backups, the archive and a resize wait for a moment at which none is under way, so they never hold a part of one.
// Messages need no Spanner. The methods must be pure functions.
type Spanner interface {
	// OpenRecord returns the key of a record that each step of such an operation writes or deletes, in the same
	// command. From the operation's first write to its last, the record must exist in at least one partition.
	OpenRecord() []byte
	// Opens reports whether cmd begins such an operation. It may be made to wait, for a backup at most 0.5 s.
	// Operations under way must be able to end meanwhile.
	Opens(cmd []byte) bool
	// Ends reports whether cmd only commits or aborts a part of such an operation. A cluster that is being demoted
	// refuses all other commands.
	Ends(cmd []byte) bool
}

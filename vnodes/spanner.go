package vnodes

// Spanner is an exact vnode that takes part in operations over several partitions, such as two-phase commit. Backups,
// the archive and a resize wait for a moment at which no such operation is under way, so that they never copy one that
// is half done. Messages need no Spanner. The methods must be pure functions.
type Spanner interface {
	// OpenRecord returns the key of a record that each step of such an operation writes or deletes, in the same
	// command. From the operation's first write to its last, the record must exist in at least one partition.
	OpenRecord() []byte
	// Opens reports whether cmd begins such an operation. The node may delay such a command while it waits for the running
	// operations to end; a backup delays it by at most 0.5 s. The running operations must be able to end without any
	// command for which Opens is true.
	Opens(cmd []byte) bool
	// Ends reports whether cmd only commits or aborts a part of such an operation. A cluster that is being demoted
	// refuses all other commands.
	Ends(cmd []byte) bool
}

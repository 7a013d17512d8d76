package txstate

// Resident is a goroutine of an author's code that waits between two commands of its key: the function of a workflow.
type Resident interface {
	// Dismiss tells it to end, and does not block. The channel is closed once it has ended.
	Dismiss() <-chan struct{}
}

// Residents keeps one Resident for each key, in memory.
//
// Like the fields of a user's vnode, a Resident may cache its key's records. The host dismisses it, and waits for it, before
// any command sees records that the partition's own commands on this node have not written: after a change of leader, a
// rolled-back command or a restore. It does so too when the vnode stops, and when the Resident has been idle for long.
type Residents interface {
	// TakeResident hands the key's Resident to the command, which must keep or dismiss it. It returns nil if there is none.
	TakeResident() Resident
	// KeepResident hands r to the host, unless the node has no room for so many bytes. The key must have no Resident.
	KeepResident(r Resident, bytes int64) (kept bool)
}

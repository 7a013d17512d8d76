package vnodes

// Memo is what one call remembers for a package that builds on Tx, as package typed does. A vnode needs none of it.
type Memo struct {
	Read     bool   // the call has read a record, or scanned some; entries of maps do not count
	Stateful bool   // the vnode has fields, which may hold what earlier calls have read
	Asked    bool   // the command is a question: its reply goes into an answer, and must be JSON
	Purges   uint32 // how often the command has called Purge
	Value    any    // belongs to that package; nil at first
}

// Memo returns the memo of the call.
func (t *Tx) Memo() *Memo { return (*Memo)(&t.call().Memo) }

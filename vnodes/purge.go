package vnodes

// Purge erases all that t's key has: the record under it, its maps and stored replies, its timers and tasks, and its
// calls that have failed or are parked. A task that is running is ended, and its result dropped. It needs an exact
// service.
//
// What the command writes through t or starts afterwards stays, and so does its own reply if it has an idempotency key.
// The state of a typed.Update around it is not stored, and a further Update starts from the zero state.
//
// Messages that the key has sent still arrive. So do those on their
// way to it, answers too: they find a key without state.
func (t *Tx) Purge() {
	if c := t.call(); t.writable() {
		c.Err = c.Host.Purge()
		c.Memo.Purges++
		t.tellMemo(c.Key, nil, true)
	}
}

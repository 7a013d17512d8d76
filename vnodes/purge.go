package vnodes

// Purge erases everything that belongs to t's key: its record, maps, replies stored for idempotency keys, timers
// and tasks, and its failed or parked (dead-lettered) calls. A running task is cancelled, and its result is
// discarded. Purge needs an exact (strongly consistent) service.
//
// Whatever the command writes or starts after Purge is kept, and so is its reply if it has an idempotency key. If a
// handler made with typed.Update calls Purge, its state is not stored when it returns. An Update that runs after the
// Purge starts from the zero state.
//
// Messages that the key has already sent are still delivered. So are messages and answers in flight to the key,
// whose handlers then find no state.
func (t *Tx) Purge() {
	if c := t.call(); t.writable() {
		c.Err = c.Writer.Purge()
		c.Memo.Purges++
		t.tellMemo(c.Key, nil, true)
	}
}

package calls

import "github.com/ringcore/ringcore/vnodes/host/internal/hidden"

// A worker knows its task by the key that the record had when the try began, and a failure moves that record. So a task with a
// Call.LostTry has a record among the names of its owner's timers, under its ID, with its address. The catalog would find the
// task too, but then any repeated report would make the partition keep one.
const lostName = hidden.Prefix + "l"

func (c *Call) lostKey() []byte { return hidden.AppendNumbers(hidden.NameKey(c.Owner, lostName), c.ID) }

func (store Store) noteLostTry(c *Call) {
	if c.LostTry != 0 {
		store.PutRecord(c.lostKey(), c.address())
	}
}

func (store Store) forgetLostTry(c *Call) {
	if c.LostTry != 0 {
		store.DeleteRecord(c.lostKey())
	}
}

// WithLostTry returns the task that was under key, if its LostTry is token.
func (store Store) WithLostTry(key []byte, token uint64) (_ Call, found bool, _ error) {
	task, err := ParseKey(key)
	if err != nil {
		return Call{}, false, err
	}
	address, named := store.Tx.Get(task.lostKey())
	if !named {
		return Call{}, false, store.Tx.Err()
	}
	key = keyAt(task.Owner, address)
	value, there := store.Tx.Get(key)
	if !there { // an older release has moved the task, and left the address
		return Call{}, false, store.Tx.Err()
	}
	task, err = Parse(key, value)
	return task, err == nil && task.LostTry == token, err
}

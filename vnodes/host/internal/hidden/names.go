package hidden

import "bytes"

// A key has one timer of each name, pending or parked. A record under the name has that timer's time and ID, so that
// At and Cancel find it.
//
// A parked timer's name has parkedName before it, since older versions refuse to retry a timer whose plain name is
// set. They also park timers without such a record. state.named says that none of those exists; an older version
// drops that field whenever it writes the state.
const parkedName = Prefix + string(tagParked)

// namingBytes bounds the keys that one command writes in order to name the timers that an older version has parked.
const namingBytes = 256 << 10

// nameKey is the key of the record that names the timer c.
func (c *Call) nameKey() []byte {
	if c.Lane == parked {
		return nameKey(c.Owner, parkedName+c.Name)
	}
	return nameKey(c.Owner, c.Name)
}

// place is the value of that record.
func (c *Call) place() []byte { return appendID(appendID(make([]byte, 0, 16), c.Time), c.ID) }

// isNamed reports whether the name of the timer c leads to it, and not to another.
func (q Calls) isNamed(c *Call) bool {
	place, _ := q.Tx.Get(c.nameKey())
	return bytes.Equal(place, c.place())
}

// Cancel deletes the owner's timer of that name, if there is one.
func (q Calls) Cancel(o Owner, name string) error {
	if err := q.takeNamed(Queue, o, nameKey(o, name)); err != nil {
		return err
	}
	s := q.state()
	if s.Parked == 0 {
		return q.Tx.Err()
	}
	if s.named == 0 {
		if err := q.nameParked(o, name); err != nil {
			return err
		}
	}
	return q.takeNamed(parked, o, nameKey(o, parkedName+name))
}

// takeNamed deletes the timer in l that the record under key names.
func (q Calls) takeNamed(l Lane, o Owner, key []byte) error {
	place, ok := q.Tx.Get(key)
	if !ok {
		return q.Tx.Err()
	}
	_, there, err := q.take(o.append(append([]byte(l), place...)))
	if err == nil && !there { // an older version has retried or dropped it
		q.Tx.Delete(key)
	}
	return err
}

// replaced reports whether the name of the parked timer c belongs to a later one.
func (q Calls) replaced(c *Call) bool {
	if _, pending := q.Tx.Get(nameKey(c.Owner, c.Name)); pending {
		return true
	}
	place, _ := q.Tx.Get(c.nameKey())
	return bytes.Compare(place, c.place()) > 0 && q.Has(string(c.Owner.append(append([]byte(parked), place...))))
}

// nameParked names the parked timers that have no name yet: some of them, and always those of o with that name.
func (q Calls) nameParked(o Owner, name string) error {
	var unnamed []Call
	size, all := 0, true
	err := each(q.scan, parked, 0, func(c Call) bool {
		wanted := c.Name == name && c.Bucket == o.Bucket && bytes.Equal(c.Key, o.Key)
		switch {
		case c.Kind != Timer:
		case size >= namingBytes && !wanted:
			all = false
		case !q.isNamed(&c):
			c.Body = nil
			unnamed = append(unnamed, c)
			size += 2 * len(c.nameKey())
		}
		return true
	})
	for i := 0; i < len(unnamed) && err == nil; i++ {
		err = q.name(&unnamed[i])
	}
	if all && err == nil {
		q.change(func(s *state) { s.named = 1 })
	}
	return err
}

// name gives the parked timer c its name. Of two timers with one name, it deletes the earlier.
func (q Calls) name(c *Call) error {
	if !q.Has(string(c.RecordKey())) { // a scan still shows what this command has deleted
		return q.Tx.Err()
	}
	if q.replaced(c) {
		_, _, err := q.take(c.RecordKey())
		return err
	}
	if q.isNamed(c) {
		return nil
	}
	err := q.takeNamed(parked, c.Owner, c.nameKey())
	q.Tx.Put(c.nameKey(), c.place())
	return err
}

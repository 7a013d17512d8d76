package codec

import "github.com/ringcore/ringcore/dataplane/wire"

// conditionalTries is how often a conditional put is tried under contention.
const conditionalTries = 5

// Meets reports whether old satisfies the condition of c, an OpPutIf. If so, it copies into c
// what KeepTTL and KeepValue keep of the old value.
func (c *Command) Meets(old *Result) bool {
	whole := old.Whole()
	if !c.Cond.Holds(old.Exists(), c.Context.Covers(&whole)) {
		return false
	}
	values := old.Values()
	if len(values) == 0 {
		return c.Cond&KeepValue == 0
	}
	if c.Cond&KeepTTL != 0 {
		c.Expires = values[0].Expires
	}
	if c.Cond&KeepValue != 0 {
		c.Value, c.Hash = values[0].Value, values[0].Hash
		return c.Expires != 0 || values[0].Expires != 0
	}
	return true
}

// PutIf runs c, an OpPutIf, on a key with several replicas. It returns the previous Result and
// whether c was applied. seen is the encoded Result of a quorum read. If it meets the condition,
// send runs the put on one replica, provided that the replica has nothing newer. Otherwise the
// replica's Result is merged in for the next try. This is not linearizable: two concurrent puts
// at different replicas may both succeed.
func PutIf(c Command, seen []byte, send func(*Command) (reply []byte, err error)) (old Result, done bool, err error) {
	for range conditionalTries {
		if old, err = ParseResult(seen); err != nil {
			return Result{}, false, err
		}
		try := c
		if !try.Meets(&old) {
			return old, false, nil
		}
		try.Cond, try.Context = IfUnchanged, old.Context()
		reply, err := send(&try)
		if err != nil {
			return Result{}, false, err
		}
		out, err := ParseOutcome(reply)
		if err != nil || out.Applied {
			return old, err == nil, err
		}
		if seen, err = Resolve([][]byte{seen, reply[1:]}); err != nil {
			return Result{}, false, err
		}
	}
	return Result{}, false, wire.Errorf(wire.Conflict, "others kept writing the key: try again")
}

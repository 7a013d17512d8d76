package codec

import (
	"encoding/binary"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Op is what a command does. The numbers are stored nowhere, but travel between
// versions: append only.
type Op uint8

// The commands. The blind ones run on any copy of the records, and may run twice.
// The others are exact in exact buckets and with one replica.
const (
	OpPut    Op = 1 // blind: replace all values, or with siblings those that Context covers; empty reply
	OpDelete Op = 2 // blind: remove what Context has seen; without one, or where the last write wins, everything; reply empty
	OpTake   Op = 3 // delete, and reply the Result that was there
	OpPutIf  Op = 4 // store the value in the place of what is there if Cond holds; reply an Outcome
	OpExpire Op = 5 // set or, with 0, remove the time of expiry; reply an Outcome
	OpRun    Op = 6 // a Program follows, which ParseProgram reads; reply a Reply
)

// Is reports whether the command body is of this kind.
func (op Op) Is(body []byte) bool { return len(body) > 0 && body[0] == byte(op) }

// Cond says when OpPutIf stores, and how.
type Cond uint8

// The conditions.
const (
	IfAbsent    Cond = 1 << 0 // only if there is no value
	IfExists    Cond = 1 << 1 // only if there is one
	KeepTTL     Cond = 1 << 2 // the new value expires when the old one would have
	IfUnchanged Cond = 1 << 3 // only if Context has seen all that was written
	condMask    Cond = 1<<4 - 1

	// KeepValue keeps the newest value and gives it the command's expiry, provided that either has
	// one. PutIf resolves it; it is never sent to a vnode.
	KeepValue Cond = 1 << 4
)

// Holds reports whether c lets a value be stored, where exists tells if there is one
// already, and unchanged if Context has seen all that was written.
func (c Cond) Holds(exists, unchanged bool) bool {
	return !(exists && c&IfAbsent != 0) && !(!exists && c&IfExists != 0) && !(!unchanged && c&IfUnchanged != 0)
}

// Command is the body of an OpCommand to the key/value service.
//
//	put     u8 1 | u16 len, context | envelope
//	delete  u8 2 | context
//	take    u8 3
//	put if  u8 4 | u8 cond | u16 len, context | envelope
//	expire  u8 5 | u64 expires
type Command struct {
	Op      Op
	Cond    Cond    // OpPutIf
	Hash    bool    // OpPut, OpPutIf: see Envelope
	Context Context // OpPut, OpDelete, OpPutIf
	Expires uint64  // OpPut, OpPutIf, OpExpire: see Envelope
	Value   []byte  // OpPut, OpPutIf
}

// Envelope is the value that c stores.
func (c *Command) Envelope() *Envelope { return &Envelope{c.Expires, c.Value, c.Hash} }

// Size is about the length of c's encoding, and not less.
func (c *Command) Size() int { return 13 + c.Context.size() + len(c.Value) }

// AppendCommand appends the encoding of c to dst.
func AppendCommand(dst []byte, c *Command) []byte {
	dst = append(dst, byte(c.Op))
	switch c.Op {
	case OpPutIf:
		dst = append(dst, byte(c.Cond))
		fallthrough
	case OpPut:
		dst = c.Context.Append(binary.BigEndian.AppendUint16(dst, uint16(c.Context.size())))
		dst = AppendEnvelope(dst, c.Envelope())
	case OpDelete:
		dst = c.Context.Append(dst)
	case OpExpire:
		dst = binary.BigEndian.AppendUint64(dst, c.Expires)
	}
	return dst
}

// ParseCommand reads a Command and checks its value's length.
func ParseCommand(b []byte) (Command, error) {
	if len(b) == 0 {
		return Command{}, errBody("command", b)
	}
	c := Command{Op: Op(b[0])}
	rest := b[1:]
	ok := false
	var err error
	switch c.Op {
	case OpPut:
		ok, err = c.setValue(rest)
	case OpPutIf:
		if len(rest) > 0 && Cond(rest[0])&^condMask == 0 {
			c.Cond = Cond(rest[0])
			ok, err = c.setValue(rest[1:])
		}
	case OpDelete:
		c.Context, err = ReadContext(rest)
		ok = err == nil
	case OpTake:
		ok = len(rest) == 0
	case OpExpire:
		ok = len(rest) == 8
		if ok {
			c.Expires = binary.BigEndian.Uint64(rest)
		}
	}
	switch {
	case err != nil:
		return Command{}, err
	case !ok:
		return Command{}, errBody("command", b)
	}
	return c, CheckValue(c.Value)
}

// setValue reads a context and the envelope after it.
func (c *Command) setValue(b []byte) (ok bool, err error) {
	if len(b) < 2 || len(b) < 2+int(binary.BigEndian.Uint16(b)) {
		return false, nil
	}
	n := 2 + int(binary.BigEndian.Uint16(b))
	if c.Context, err = ReadContext(b[2:n]); err != nil {
		return false, err
	}
	e, ok := parseEnvelope(b[n:])
	c.Expires = e.Expires
	c.Value = e.Value
	c.Hash = e.Hash
	if e.Hash {
		h, err := ParseHash(e.Value)
		ok = ok && err == nil && h.Check() == nil
	}
	return ok, nil
}

// PlainValue is the envelope in the encoding of an OpPut that ParseCommand accepts.
func PlainValue(put []byte) []byte { return put[3+int(binary.BigEndian.Uint16(put[1:])):] }

// Blind reports whether any copy of the records may run the encoded command b, and
// twice.
func Blind(b []byte) bool {
	return len(b) > 0 && (Op(b[0]) == OpPut || Op(b[0]) == OpDelete)
}

// Outcome is the reply to OpPutIf and OpExpire.
//
//	u8 applied | rest: Result
type Outcome struct {
	Applied bool
	Old     Result // what was there before
}

// AppendOutcome appends the encoding of o to dst.
func AppendOutcome(dst []byte, o *Outcome) []byte {
	return AppendResult(appendFlag(dst, o.Applied), &o.Old)
}

// ParseOutcome reads an Outcome.
func ParseOutcome(b []byte) (Outcome, error) {
	if len(b) == 0 || b[0] > 1 {
		return Outcome{}, errReply("outcome", b)
	}
	old, err := ParseResult(b[1:])
	return Outcome{Applied: b[0] == 1, Old: old}, err
}

func errBody(what string, b []byte) error {
	return wire.Errorf(wire.BadRequest, "a %s of %d bytes does not parse", what, len(b))
}

func errReply(what string, b []byte) error {
	return wire.Errorf(wire.Corrupt, "a reply of %d bytes is no %s", len(b), what)
}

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
		c.Value = values[0].Value
		c.Hash = values[0].Hash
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
		try.Cond = IfUnchanged
		try.Context = old.Context()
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

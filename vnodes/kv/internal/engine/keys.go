package engine

import (
	"bytes"
	"math"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

func (c call) del() codec.Reply {
	n := 0
	for _, key := range c.args[1:] {
		if e := c.get(key); e.exists {
			c.delete(e, "del")
			n++
		}
	}
	return integer(n)
}

func (c call) exists() codec.Reply {
	n := 0
	for _, key := range c.args[1:] {
		if c.get(key).exists {
			n++
		}
	}
	return integer(n)
}

func (c call) typeOf() codec.Reply {
	switch e := c.key(); {
	case e.hash != nil:
		return status(codec.TypeHash)
	case e.exists:
		return status(codec.TypeString)
	}
	return status("none")
}

// expiryUnit returns the option of SET that corresponds to a command's name: a leading p means
// milliseconds, a trailing "at" a Unix time.
func expiryUnit(command string) string {
	unit := "ex"
	if command[0] == 'p' {
		unit = "px"
	}
	if strings.HasSuffix(command, "at") {
		unit += "at"
	}
	return unit
}

// parseTime reads a time in the given unit, and returns it as Unix milliseconds.
func parseTime(command, unit string, arg []byte, now int64) (at int64, problem string) {
	at, ok := Integer(arg)
	if !ok {
		return 0, NotInteger
	}
	if unit[0] == 'e' {
		ok = at <= math.MaxInt64/1000 && at >= math.MinInt64/1000
		at *= 1000
	}
	if !strings.HasSuffix(unit, "at") {
		ok = ok && at <= math.MaxInt64-now
		at += now
	}
	if !ok {
		return 0, badExpiry(command)
	}
	return at, ""
}

// parseExpiry is parseTime for an argument that must be positive.
func parseExpiry(command, unit string, arg []byte, now int64) (uint64, string) {
	if n, ok := Integer(arg); ok && n <= 0 {
		return 0, badExpiry(command)
	}
	at, problem := parseTime(command, unit, arg, now)
	return uint64(at), problem
}

func badExpiry(command string) string { return "ERR invalid expire time in '" + command + "' command" }

// expireAt sets e's expiry. A time that has passed deletes it.
func (s *state) expireAt(e *entry, at int64) {
	e.expires = uint64(at)
	if at <= s.now() {
		s.delete(e, "del")
	} else {
		s.changed(e, "expire")
	}
}

// getex is GETEX key [EX s|PX ms|EXAT s|PXAT ms|PERSIST].
func (c call) getex() codec.Reply {
	opt := ""
	if len(c.args) > 2 {
		opt = lower(c.args[2])
	}
	timed := len(c.args) == 4 && (opt == "ex" || opt == "px" || opt == "exat" || opt == "pxat")
	persist := len(c.args) == 3 && opt == "persist"
	if len(c.args) > 2 && !timed && !persist {
		return failure(Syntax)
	}
	e := c.key()
	old := e.reply()
	switch {
	case e.hash != nil:
		return failure(WrongType)
	case persist:
		c.persist()
	case timed && e.exists:
		at, problem := parseExpiry(c.name, opt, c.args[3], c.now())
		if problem != "" {
			return failure(problem)
		}
		c.expireAt(e, int64(at))
	}
	return old
}

// ttl is TTL, PTTL, EXPIRETIME and PEXPIRETIME.
func (c call) ttl() codec.Reply {
	e := c.key()
	switch {
	case !e.exists:
		return integer(-2)
	case e.expires == 0:
		return integer(-1)
	}
	ms := codec.ExpiryTime(e.expires).UnixMilli()
	if strings.HasSuffix(c.name, "ttl") {
		ms = max(ms-c.now(), 0)
	}
	if c.name[0] != 'p' {
		return integer((ms + 500) / 1000)
	}
	return integer(ms)
}

// expire is EXPIRE, PEXPIRE, EXPIREAT and PEXPIREAT key time [NX|XX|GT|LT].
func (c call) expire() codec.Reply {
	var nx, xx, gt, lt bool
	for _, arg := range c.args[3:] {
		switch lower(arg) {
		case "nx":
			nx = true
		case "xx":
			xx = true
		case "gt":
			gt = true
		case "lt":
			lt = true
		default:
			return failure("ERR Unsupported option " + string(Clip(arg)))
		}
	}
	at, problem := parseTime(c.name, expiryUnit(c.name), c.args[2], c.now())
	switch {
	case nx && (xx || gt || lt):
		return failure("ERR NX and XX, GT or LT options at the same time are not compatible")
	case gt && lt:
		return failure("ERR GT and LT options at the same time are not compatible")
	case problem != "":
		return failure(problem)
	}
	e := c.key()
	have := int64(e.expires)
	never := e.expires == 0
	if !e.exists || nx && !never || xx && never || gt && (never || at <= have) || lt && !never && at >= have {
		return integer(0)
	}
	c.expireAt(e, at)
	return integer(1)
}

func (c call) persist() codec.Reply {
	e := c.key()
	if e.expires == 0 {
		return integer(0)
	}
	e.expires = 0
	c.changed(e, "persist")
	return integer(1)
}

// Databases is how many databases there are.
const Databases = 16

const sameObject = "ERR source and destination objects are the same"

// ParseDB reads the number of a database.
func ParseDB(arg []byte) (db int, problem string) {
	switch n, ok := Integer(arg); {
	case !ok:
		return 0, NotInteger
	case n < 0 || n >= Databases:
		return 0, "ERR DB index is out of range"
	default:
		return int(n), ""
	}
}

// target is where MOVE or COPY writes.
type target struct {
	key     []byte
	db      int
	namesDB bool
	replace bool
}

// parseTarget reads MOVE key db, or COPY key destination [DB db] [REPLACE].
func parseTarget(name string, args codec.Step) (t target, problem string) {
	if name == "move" {
		t.key = args[1]
		t.namesDB = true
		t.db, problem = ParseDB(args[2])
		return t, problem
	}
	t.key = args[2]
	for i := 3; i < len(args) && problem == ""; i++ {
		switch option := lower(args[i]); {
		case option == "replace":
			t.replace = true
		case option == "db" && i+1 < len(args):
			i++
			t.db, problem = ParseDB(args[i])
			t.namesDB = true
		default:
			problem = Syntax
		}
	}
	return t, problem
}

// Destination returns the database that step names as its destination, if it is a valid MOVE or COPY … DB.
func (c *Command) Destination(step codec.Step) (db int, ok bool) {
	if !c.Is(Spans) || c.Name != "move" && c.Name != "copy" || !c.takes(len(step)) {
		return 0, false
	}
	t, problem := parseTarget(c.Name, step)
	return t.db, t.namesDB && problem == ""
}

// copy is COPY and MOVE.
func (c call) copy() codec.Reply {
	t, problem := parseTarget(c.name, c.args)
	switch {
	case problem != "":
		return failure(problem)
	case t.namesDB && c.span == nil:
		return failure("ERR a script cannot name a database: send MOVE or COPY … DB outside it")
	case t.namesDB && t.db != c.span.db:
		t.key = alias(c.args[1])
	case bytes.Equal(t.key, c.args[1]):
		return failure(sameObject)
	}
	from, to := c.key(), c.get(t.key)
	if !from.exists || to.exists && !t.replace {
		return integer(0)
	}
	if c.name == "move" {
		c.move(from, to, "move")
	} else if c.hold(from.size()) {
		c.store(to, from.write().Envelope, "copy_to")
	}
	return integer(1)
}

// rename is RENAME and RENAMENX.
func (c call) rename() codec.Reply {
	from, to := c.key(), c.get(c.args[2])
	if !from.exists {
		return failure("ERR no such key")
	}
	moves := from != to && (c.name == "rename" || !to.exists)
	if moves {
		c.move(from, to, "rename")
	}
	if c.name == "rename" {
		return OK
	}
	return flag(moves)
}

// move gives the value and expiry of one entry to another.
func (s *state) move(from, to *entry, event string) {
	moved := *from
	s.delete(from, event+"_from")
	moved.key = to.key
	*to = moved
	s.changed(to, event+"_to")
}

// store gives e a value of any type.
func (s *state) store(e *entry, v codec.Envelope, event string) {
	*e = entry{key: e.key, known: true, exists: true}
	s.load(e, v)
	s.changed(e, event)
}

// load sets the value and expiry of e, which has none.
func (s *state) load(e *entry, v codec.Envelope) {
	e.expires = v.Expires
	if !v.Hash {
		e.value = slices.Clip(v.Value) // so that APPEND copies it
		return
	}
	var err error
	e.hash, err = parseHash(v.Value)
	s.abort(err)
}

package engine

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

var errTooLong = wire.Errorf(wire.TooLarge, "string exceeds maximum allowed size of %d bytes: spread it over several keys", codec.MaxValue)

func (e *entry) reply() codec.Reply { return optional(e.share(e.value), e.isString()) }

// replace stores a string under key, without reading what is there.
func (s *state) replace(key, value []byte, expires uint64) {
	e := s.entry(key)
	e.expires = expires
	s.put(e, slices.Clip(value), "set")
	if expires != 0 && expires <= uint64(s.now()) {
		s.delete(e, "expired")
	}
}

func (c call) getString() codec.Reply { return c.key().reply() }

func (c call) strlen() codec.Reply { return integer(len(c.key().value)) }

// setArgs are the arguments of SET, SETEX and PSETEX.
type setArgs struct {
	codec.Envelope
	cond codec.Cond
	get  bool
}

func (a *setArgs) blind() bool { return a.cond == 0 && !a.get }

// parseSet reads SET key value [NX|XX] [GET] [EX s|PX ms|EXAT s|PXAT ms|KEEPTTL], or SETEX or PSETEX.
func parseSet(name string, args codec.Step, now func() int64) (a setArgs, problem string) {
	if name != "set" {
		a.Value = args[3]
		a.Expires, problem = parseExpiry(name, expiryUnit(name), args[2], now())
		return a, problem
	}
	a.Value = args[2]
	var unit string
	var ttl []byte
	for i := 3; i < len(args); i++ {
		switch opt := lower(args[i]); opt {
		case "nx":
			a.cond |= codec.IfAbsent
		case "xx":
			a.cond |= codec.IfExists
		case "get":
			a.get = true
		case "keepttl":
			a.cond |= codec.KeepTTL
		case "ex", "px", "exat", "pxat":
			i++
			if i == len(args) || unit != "" && unit != opt {
				return a, Syntax
			}
			unit = opt
			ttl = args[i]
		default:
			return a, Syntax
		}
	}
	both := codec.IfAbsent | codec.IfExists
	if a.cond&both == both || a.cond&codec.KeepTTL != 0 && unit != "" {
		return a, Syntax
	}
	if unit != "" {
		a.Expires, problem = parseExpiry(name, unit, ttl, now())
	}
	return a, problem
}

// Put reports whether step only stores a value under its one key and replies OK, so that a plain
// put can take its place. It returns that value.
func (c *Command) Put(step codec.Step, now func() time.Time) (codec.Envelope, bool) {
	switch {
	case len(step) == 3 && (c.Name == "set" || c.Name == "mset"):
		return codec.Envelope{Value: step[2]}, true
	case c.takes(len(step)) && (c.Name == "set" || c.Name == "setex" || c.Name == "psetex"):
		a, problem := parseSet(c.Name, step, func() int64 { return now().UnixMilli() })
		return a.Envelope, problem == "" && a.blind()
	}
	return codec.Envelope{}, false
}

// Malformed reports whether step is a SET with invalid options, which needs no vnode to refuse it.
func (c *Command) Malformed(step codec.Step) bool {
	if c.Name != "set" || !c.takes(len(step)) {
		return false
	}
	_, problem := parseSet(c.Name, step, func() int64 { return 0 })
	return problem != ""
}

func (c call) set() codec.Reply {
	a, problem := parseSet(c.name, c.args, c.now)
	if problem != "" {
		return failure(problem)
	}
	var old entry
	if !a.blind() {
		old = *c.key()
	}
	if a.get && old.hash != nil {
		return failure(WrongType)
	}
	if a.cond&codec.KeepTTL != 0 {
		a.Expires = old.expires
	}
	reply := null
	if a.cond.Holds(old.exists, true) {
		c.replace(c.args[1], a.Value, a.Expires)
		reply = OK
		if a.cond&codec.KeepTTL != 0 && a.Expires != 0 {
			c.keptExpiry(c.key())
		}
	}
	if a.get {
		return old.reply()
	}
	return reply
}

func (c call) getset() codec.Reply {
	old := c.getString()
	c.replace(c.args[1], c.args[2], 0)
	return old
}

func (c call) getdel() codec.Reply {
	old := c.getString()
	c.del()
	return old
}

func (c call) mget() codec.Reply {
	values := make([]codec.Reply, len(c.args)-1)
	for i, key := range c.args[1:] {
		values[i] = c.get(key).reply()
	}
	return array(values)
}

func (c call) mset() codec.Reply {
	for pair := range slices.Chunk(c.args[1:], 2) {
		c.replace(pair[0], pair[1], 0)
	}
	return OK
}

// setnx is SETNX and MSETNX.
func (c call) setnx() codec.Reply {
	for pair := range slices.Chunk(c.args[1:], 2) {
		if c.get(pair[0]).exists {
			return integer(0)
		}
	}
	c.mset()
	return integer(1)
}

func (c call) append() codec.Reply {
	e := c.key()
	if len(e.value)+len(c.args[2]) > codec.MaxValue {
		return refusal(errTooLong)
	}
	e.known = true
	e.exists = true
	e.value = append(e.value, c.args[2]...)
	c.changed(e, "append")
	return integer(len(e.value))
}

// getrange is GETRANGE key first last. A negative index counts from the end.
func (c call) getrange() codec.Reply {
	first, okFirst := Integer(c.args[2])
	last, okLast := Integer(c.args[3])
	if !okFirst || !okLast {
		return failure(NotInteger)
	}
	e := c.key()
	if e.hash != nil {
		return failure(WrongType)
	}
	n := int64(len(e.value))
	from, to := fromEnd(first, n), min(fromEnd(last, n), n-1)
	if from > to || last < first && first < 0 {
		return bulk(nil)
	}
	return bulk(e.share(e.value[from : to+1]))
}

// fromEnd resolves an index into n units. A negative one counts from the end.
func fromEnd(i, n int64) int64 {
	if i < 0 {
		return max(n+i, 0)
	}
	return i
}

// edit makes e a string of at least size bytes that may be changed in place, and reports whether it has grown.
func (s *state) edit(e *entry, size int64) (grown bool, problem string) {
	switch {
	case e.hash != nil:
		return false, WrongType
	case size > codec.MaxValue:
		return false, "ERR " + errTooLong.Error()
	}
	more := max(int(size)-len(e.value), 0)
	s.hold(more)
	if !e.owned {
		s.spend(len(e.value))
		e.value = append(make([]byte, 0, len(e.value)+more), e.value...)
	}
	e.exists = true
	e.owned = true
	e.value = append(e.value, make([]byte, more)...)
	return more > 0, ""
}

// setrange is SETRANGE key offset value.
func (c call) setrange() codec.Reply {
	offset, ok := Integer(c.args[2])
	switch {
	case !ok:
		return failure(NotInteger)
	case offset < 0:
		return failure("ERR offset is out of range")
	}
	e := c.key()
	value := c.args[3]
	if len(value) > 0 || e.hash != nil {
		if _, problem := c.edit(e, min(offset, codec.MaxValue)+int64(len(value))); problem != "" {
			return failure(problem)
		}
		copy(e.value[offset:], value)
		c.changed(e, "setrange")
	}
	return integer(len(e.value))
}

// maxLCS bounds the product of the two lengths, to which the time is proportional.
const maxLCS = 16 << 20

var errLongLCS = wire.Errorf(wire.TooLarge, "the product of the two lengths is over %d: compare shorter values", maxLCS)

// match is a run of bytes that two strings have in common, at a and at b.
type match struct{ a, b, length int }

// commonRuns returns a longest common subsequence, from its last run to its first.
func commonRuns(a, b []byte) (runs []match) {
	if len(a) == 0 || len(b) == 0 {
		return nil
	}
	// row[j] is the length for the part of a so far and b[:j]. A cell's bit is set if dropping a byte of a keeps more.
	row := make([]uint16, len(b)+1)
	dropA := make([]byte, (len(a)*len(b)+7)/8)
	for i := range a {
		var diagonal uint16
		for j := range b {
			above := row[j+1]
			switch {
			case a[i] == b[j]:
				row[j+1] = diagonal + 1
			case above > row[j]:
				setBitAt(dropA, int64(i*len(b)+j), 1)
			default:
				row[j+1] = row[j]
			}
			diagonal = above
		}
	}
	for i, j := len(a)-1, len(b)-1; i >= 0 && j >= 0; {
		switch last := len(runs) - 1; {
		case a[i] == b[j] && last >= 0 && runs[last].a == i+1 && runs[last].b == j+1:
			runs[last] = match{i, j, runs[last].length + 1}
			i--
			j--
		case a[i] == b[j]:
			runs = append(runs, match{i, j, 1})
			i--
			j--
		case bitAt(dropA, int64(i*len(b)+j)) == 1:
			i--
		default:
			j--
		}
	}
	return runs
}

// lcs is LCS key key [LEN] [IDX] [MINMATCHLEN n] [WITHMATCHLEN].
func (c call) lcs() codec.Reply {
	a, b := c.key(), c.get(c.args[2])
	if a.hash != nil || b.hash != nil {
		return failure("ERR The specified keys must contain string values")
	}
	options := map[string]bool{}
	var least int64
	for i := 3; i < len(c.args); i++ {
		switch option := lower(c.args[i]); {
		case option == "len" || option == "idx" || option == "withmatchlen":
			options[option] = true
		case option != "minmatchlen" || i+1 == len(c.args):
			return failure(Syntax)
		default:
			var ok bool
			i++
			if least, ok = Integer(c.args[i]); !ok {
				return failure(NotInteger)
			}
		}
	}
	const workPerCell = 8
	switch cells := int64(len(a.value)) * int64(len(b.value)); {
	case options["len"] && options["idx"]:
		return failure("ERR If you want both the length and indexes, please just use IDX.")
	case cells > maxLCS:
		return refusal(errLongLCS)
	case !c.spend(workPerCell * int(cells)):
		return null
	}
	runs := commonRuns(a.value, b.value)
	common := []byte{}
	for _, m := range slices.Backward(runs) {
		common = append(common, a.value[m.a:m.a+m.length]...)
	}
	switch {
	case options["len"]:
		return integer(len(common))
	case !options["idx"]:
		return bulk(common)
	}
	var matches []codec.Reply
	for _, m := range runs {
		if int64(m.length) >= least {
			matches = append(matches, m.reply(options["withmatchlen"]))
		}
	}
	items := []codec.Reply{bulk([]byte("matches")), array(matches), bulk([]byte("len")), integer(len(common))}
	return codec.Reply{Kind: codec.ReplyMap, Items: items}
}

func (m match) reply(withLength bool) codec.Reply {
	ends := func(first int) codec.Reply {
		return array([]codec.Reply{integer(first), integer(first + m.length - 1)})
	}
	items := []codec.Reply{ends(m.a), ends(m.b)}
	if withLength {
		items = append(items, integer(m.length))
	}
	return array(items)
}

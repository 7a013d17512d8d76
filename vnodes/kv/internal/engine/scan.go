package engine

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// MaxPattern bounds the bytes of a pattern: matching takes up to its length times the name's.
const MaxPattern = 1 << 10

// CheckPattern reports a pattern that is too long.
func CheckPattern(pattern []byte) error {
	if len(pattern) > MaxPattern {
		return wire.Errorf(wire.TooLarge, "the pattern has %d bytes, at most %d are allowed", len(pattern), MaxPattern)
	}
	return nil
}

// BadCursor is the error for a cursor that ParseCursor refuses.
const BadCursor = "ERR invalid cursor"

// ParseCursor reads the cursor of a scan.
func ParseCursor(arg []byte) (uint64, bool) {
	if len(arg) == 0 {
		return 0, true
	}
	if n, err := strconv.ParseInt(string(arg), 10, 64); err == nil { // with a sign
		return uint64(n), true
	}
	n, err := strconv.ParseUint(string(arg), 10, 64)
	return n, err == nil
}

// ScanOptions are the options of SCAN and HSCAN.
type ScanOptions struct {
	Pattern []byte
	Count   int
	Type    string // empty for all
}

// ParseScan reads [MATCH pattern] [COUNT n], and [TYPE type] if typed.
func ParseScan(args codec.Step, typed bool) (o ScanOptions, problem string) {
	o = ScanOptions{Pattern: []byte("*"), Count: 10}
	for pair := range slices.Chunk(args, 2) {
		switch option := lower(pair[0]); {
		case len(pair) < 2:
			return o, Syntax
		case option == "match":
			o.Pattern = pair[1]
		case option == "type" && typed:
			o.Type = cmp.Or(lower(pair[1]), "none")
		case option != "count":
			return o, Syntax
		default:
			n, ok := Integer(pair[1])
			if !ok {
				return o, NotInteger
			}
			o.Count = int(min(n, math.MaxInt32))
			if n < 1 {
				return o, Syntax
			}
		}
	}
	if err := CheckPattern(o.Pattern); err != nil {
		return o, "ERR " + err.Error()
	}
	return o, ""
}

// hscan is HSCAN key cursor [MATCH pattern] [COUNT n]. Any part of a hash costs a read of the whole, so one
// step returns all fields, as Redis does for a compact hash.
func (c call) hscan() codec.Reply {
	if _, ok := ParseCursor(c.args[2]); !ok {
		return failure(BadCursor)
	}
	e := c.key()
	o, problem := ParseScan(c.args[3:], false)
	switch {
	case e.isString():
		return failure(WrongType)
	case e.exists && problem != "":
		return failure(problem)
	}
	var items []codec.Reply
	for _, f := range e.hash.all() {
		if c.spend((len(o.Pattern)+1)*(len(f.Name)+1)) && Match(o.Pattern, f.Name) {
			items = append(items, bulk(f.Name), bulk(f.Value))
		}
	}
	return array([]codec.Reply{bulk([]byte("0")), array(items)})
}

// hrandfield is HRANDFIELD key [count [WITHVALUES]]. A negative count allows repetitions.
func (c call) hrandfield() codec.Reply {
	count := int64(1)
	ok := true
	values := len(c.args) > 3
	if len(c.args) > 2 {
		count, ok = Integer(c.args[2])
	}
	n := max(count, -count)
	switch {
	case !ok:
		return failure(NotInteger)
	case count == math.MinInt64:
		return failure("ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807")
	case values && (len(c.args) > 4 || lower(c.args[3]) != "withvalues"):
		return failure(Syntax)
	case values && n > math.MaxInt64/2:
		return failure("ERR value is out of range")
	case c.key().isString():
		return failure(WrongType)
	}
	fields := c.key().hash.all()
	if count > 0 || len(fields) == 0 {
		n = min(n, int64(len(fields)))
	}
	pick := func(int) int { return rand.N(len(fields)) }
	if count > 1 && c.spend(8*len(fields)) {
		distinct := rand.Perm(len(fields))[:n]
		slices.Sort(distinct)
		pick = func(i int) int { return distinct[i] }
	}
	var items []codec.Reply
	for i, size := 0, 0; int64(i) < n && c.err == nil; i++ {
		f := fields[pick(i)]
		items = append(items, bulk(f.Name))
		size += replyMemory + len(f.Name)
		if values {
			items = append(items, bulk(f.Value))
			size += replyMemory + len(f.Value)
		}
		if size > maxLoaded {
			c.abort(errReplies)
		}
	}
	switch {
	case len(c.args) > 2:
		return array(items)
	case len(items) == 0:
		return null
	}
	return items[0]
}

// replyMemory is the size of a codec.Reply without its bytes.
const replyMemory = 64

// Match reports whether name matches pattern by the rules of Redis: * any
// run of bytes, ? any byte, [a-z] and [^a-z] one of or none of a set, \ takes the
// next byte as it is. A set without its ] extends to the pattern's end. It takes
// time in proportion to the two lengths' product at most.
func Match(pattern, name []byte) bool {
	p, n := 0, 0
	star := -1 // the position of the last * in pattern
	mark := 0  // the position in name up to which the last * matches
	for n < len(name) {
		if p < len(pattern) && pattern[p] == '*' {
			star, mark = p, n
			p++
			continue
		}
		if p < len(pattern) {
			if ok, width := globByte(pattern[p:], name[n]); ok {
				p += width
				n++
				continue
			}
		}
		if star < 0 {
			return false
		}
		mark++
		p, n = star+1, mark
	}
	for p < len(pattern) && pattern[p] == '*' {
		p++
	}
	return p == len(pattern)
}

// globByte matches the first element of pattern, which is no *, with c, and says
// how long that element is.
func globByte(pattern []byte, c byte) (ok bool, width int) {
	switch pattern[0] {
	case '?':
		return true, 1
	case '[':
		return globSet(pattern, c)
	case '\\':
		if len(pattern) > 1 {
			return pattern[1] == c, 2
		}
	}
	return pattern[0] == c, 1
}

// globSet matches the set that pattern begins with.
func globSet(pattern []byte, c byte) (ok bool, width int) {
	i := 1
	not := i < len(pattern) && pattern[i] == '^'
	if not {
		i++
	}
	for i < len(pattern) && pattern[i] != ']' {
		if pattern[i] == '\\' && i+1 < len(pattern) {
			i++
		}
		lo, hi := pattern[i], pattern[i]
		if i+2 < len(pattern) && pattern[i+1] == '-' && pattern[i+2] != ']' {
			hi = pattern[i+2]
			lo, hi = min(lo, hi), max(lo, hi)
			i += 2
		}
		ok = ok || lo <= c && c <= hi
		i++
	}
	return ok != not, min(i+1, len(pattern))
}

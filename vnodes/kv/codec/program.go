package codec

import (
	"bytes"
	"encoding/binary"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// ProgramCapability marks support for programs, transactions and hashes. Version 2 adds
// Program.Separate, OpExtend and further commands.
const ProgramCapability = "kv-programs"

// Step is a Redis command: its name, then its arguments.
type Step [][]byte

// NewStep returns the command name with args.
func NewStep(name string, args ...[]byte) Step { return append(Step{[]byte(name)}, args...) }

// Watch is the version of a key that a Program depends on.
type Watch struct {
	Key    []byte
	Stamp  wire.Stamp // zero if the key had no record
	Exists bool       // tells an expired value from a live one, which has the same stamp
}

// WatchOf returns the version of key that r shows.
func WatchOf(key []byte, r *Result) Watch { return Watch{key, r.Stamp, r.Exists()} }

// Holds reports whether r still shows the watched version.
func (w *Watch) Holds(r *Result) bool { return w.Stamp == r.Stamp && w.Exists == r.Exists() }

// Program is a list of commands that run atomically on keys of one bucket. If a watched key has
// changed, it fails with Unmet. Otherwise its reply is an array with one Reply per step.
//
//	u8 mode | uvarint n | n × watch | steps
//	mode   1 for Strict, 2 for Separate, else 0
//	watch  uvarint len, key | stamp | u8 exists
//	step   uvarint n | n × (uvarint len, argument)
type Program struct {
	Watches []Watch
	Steps   []Step
	Strict  bool // an error reply fails the program, which then writes nothing

	// Separate marks steps that were sent as separate commands. If watchers would see anything else than
	// they would of those, the program fails with TooLarge. It excludes Strict.
	Separate bool
}

const modeStrict, modeSeparate = 1, 2

// Part is a Program for one partition.
type Part struct {
	Bucket  string
	Key     []byte // any key of the partition
	Program Program
}

// Command returns p as the body of a command.
func (p *Program) Command() []byte { return AppendProgram(append(p.buffer(), byte(OpRun)), p) }

// Query returns p, which must not write, as the body of a query.
func (p *Program) Query() []byte { return AppendProgram(append(p.buffer(), byte(QueryRun)), p) }

// buffer returns an empty slice with room for p's steps.
func (p *Program) buffer() []byte {
	const length = 4
	n := length
	for _, step := range p.Steps {
		for _, arg := range step {
			n += length + len(arg)
		}
	}
	return make([]byte, 0, n)
}

// AppendProgram appends the encoding of p to dst.
func AppendProgram(dst []byte, p *Program) []byte {
	var mode uint64
	if p.Strict {
		mode = modeStrict
	} else if p.Separate {
		mode = modeSeparate
	}
	dst = appendUvarints(dst, mode, uint64(len(p.Watches)))
	for _, w := range p.Watches {
		dst = appendFlag(w.Stamp.Append(wire.AppendBytes(dst, w.Key)), w.Exists)
	}
	for _, step := range p.Steps {
		dst = binary.AppendUvarint(dst, uint64(len(step)))
		for _, arg := range step {
			dst = wire.AppendBytes(dst, arg)
		}
	}
	return dst
}

// maxArguments bounds the memory of a parsed program, in which an empty argument grows 24 times.
const maxArguments = 1 << 19

// ParseProgram reads a Program that fills b.
func ParseProgram(b []byte) (Program, error) {
	d := decoder{rest: b}
	mode := d.uvarint()
	d.require(mode <= modeSeparate)
	p := Program{Strict: mode == modeStrict, Separate: mode == modeSeparate}
	for n := d.count(); n > 0 && !d.failed; n-- {
		p.Watches = append(p.Watches, Watch{Key: d.bytes(), Stamp: d.stamp(), Exists: d.flag()})
	}
	for args := 0; len(d.rest) > 0; {
		n := d.count()
		args += n
		if args > maxArguments {
			return Program{}, wire.Errorf(wire.TooLarge, "the commands for one partition have more than %d arguments: send fewer at a time", maxArguments)
		}
		step := make(Step, n)
		for i := range step {
			step[i] = d.bytes()
		}
		d.require(len(step) > 0)
		p.Steps = append(p.Steps, step)
	}
	if d.failed {
		return Program{}, errBody("program", b)
	}
	return p, nil
}

// Write is an effect of a Program on one key.
//
//	uvarint len, key | uvarint deleted | uvarint len, event | uvarint len, envelope
//
// With KeptExpiry, deleted is a zero of two bytes. Older versions read that as any other zero.
type Write struct {
	Key     []byte
	Deleted bool
	Envelope
	Event      string // the name of Redis' keyspace event: set, del, expire, hset …
	KeptExpiry bool   // the event is set, and the expiry is that of the value before
}

var longZero = []byte{0x80, 0}

// Omitted returns a Write that stands for a change without its value. It must be followed by a
// complete one. Its form is a hash without fields, which no key can hold.
func Omitted(key []byte, expires uint64, event string) Write {
	return Write{Key: key, Envelope: Envelope{Expires: expires, Hash: true}, Event: event}
}

// IsOmitted reports whether w is a result of Omitted.
func (w *Write) IsOmitted() bool { return w.Hash && len(w.Value) == 0 }

// AppendWrite appends the encoding of w to dst.
func AppendWrite(dst []byte, w *Write) []byte {
	dst = wire.AppendBytes(dst, w.Key)
	if w.KeptExpiry && !w.Deleted {
		dst = append(dst, longZero...)
	} else {
		dst = appendFlag(dst, w.Deleted)
	}
	return wire.AppendBytes(wire.AppendString(dst, w.Event), AppendEnvelope(nil, &w.Envelope))
}

// CutWrite reads a Write from the start of b.
func CutWrite(b []byte) (w Write, rest []byte, ok bool) {
	d := decoder{rest: b}
	w.Key = d.bytes()
	w.KeptExpiry = bytes.HasPrefix(d.rest, longZero)
	w.Deleted = d.flag()
	w.Event = string(d.bytes())
	w.Envelope, ok = parseEnvelope(d.bytes())
	return w, d.rest, ok
}

// ReplyKind is the type of a Reply. Append only.
type ReplyKind uint8

// The kinds of replies, as in RESP.
const (
	ReplyNull ReplyKind = iota
	ReplyInt
	ReplyBulk
	ReplyStatus
	ReplyError
	ReplyArray
	ReplyMap // Items are keys and values in turn

	// Only scripts return these, and only from version 2 of ProgramCapability on.
	ReplySet
	ReplyBool      // Int is 0 or 1
	ReplyDouble    // Bytes is the number as text
	ReplyBigNumber // Bytes is the number as text
	ReplyVerbatim  // Bytes is a format of three letters, a colon and the text
)

// MaxReplyDepth bounds the nesting of a Reply.
const MaxReplyDepth = 128

// Reply is the result of a Step.
//
//	u8 kind | nothing, uvarint, (uvarint len, bytes) or (uvarint n, n × reply)
type Reply struct {
	Kind  ReplyKind
	Int   int64
	Bytes []byte // of a bulk string, status or error
	Items []Reply
}

// Err returns an error reply as a *wire.Error, and nil for any other.
func (r *Reply) Err() error {
	if r.Kind != ReplyError {
		return nil
	}
	text := strings.TrimPrefix(string(r.Bytes), "ERR ")
	if why, ok := strings.CutPrefix(text, wire.TooLarge.String()+": "); ok {
		return &wire.Error{Code: wire.TooLarge, Message: why}
	}
	return &wire.Error{Code: wire.BadRequest, Message: text}
}

// AppendReply appends the encoding of r to dst.
func AppendReply(dst []byte, r *Reply) []byte {
	dst = append(dst, byte(r.Kind))
	switch r.Kind {
	case ReplyInt, ReplyBool:
		dst = binary.AppendUvarint(dst, uint64(r.Int))
	case ReplyBulk, ReplyStatus, ReplyError, ReplyDouble, ReplyBigNumber, ReplyVerbatim:
		dst = wire.AppendBytes(dst, r.Bytes)
	case ReplyArray, ReplyMap, ReplySet:
		dst = binary.AppendUvarint(dst, uint64(len(r.Items)))
		for i := range r.Items {
			dst = AppendReply(dst, &r.Items[i])
		}
	}
	return dst
}

// ParseReply reads a Reply that fills b.
func ParseReply(b []byte) (Reply, error) {
	d := decoder{rest: b}
	r := d.reply(MaxReplyDepth)
	if d.failed || len(d.rest) > 0 {
		return Reply{}, errReply("command's result", b)
	}
	return r, nil
}

// ParseReplies reads the reply to p: one Reply per step.
func (p *Program) ParseReplies(b []byte) ([]Reply, error) {
	r, err := ParseReply(b)
	if err == nil && len(r.Items) != len(p.Steps) {
		return nil, errReply("program's result", b)
	}
	return r.Items, err
}

func (d *decoder) reply(depth int) (r Reply) {
	kind := d.uvarint()
	if !d.require(kind <= uint64(ReplyVerbatim) && depth > 0) {
		return r
	}
	r.Kind = ReplyKind(kind)
	switch r.Kind {
	case ReplyInt, ReplyBool:
		r.Int = int64(d.uvarint())
	case ReplyBulk, ReplyStatus, ReplyError, ReplyDouble, ReplyBigNumber, ReplyVerbatim:
		r.Bytes = d.bytes()
	case ReplyArray, ReplyMap, ReplySet:
		for n := d.count(); n > 0 && !d.failed; n-- {
			r.Items = append(r.Items, d.reply(depth-1))
		}
	}
	return r
}

package codec

import (
	"encoding/binary"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// ProgramCapability marks support for programs, transactions and hashes.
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
//	u8 strict | uvarint n | n × watch | steps
//	watch  uvarint len, key | stamp | u8 exists
//	step   uvarint n | n × (uvarint len, argument)
type Program struct {
	Watches []Watch
	Steps   []Step
	Strict  bool // an error reply fails the program, which then writes nothing
}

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
	dst = binary.AppendUvarint(appendFlag(dst, p.Strict), uint64(len(p.Watches)))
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
	p := Program{Strict: d.flag()}
	for n := d.count(); n > 0 && !d.failed; n-- {
		p.Watches = append(p.Watches, Watch{Key: d.bytes(), Stamp: d.stamp(), Exists: d.flag()})
	}
	for args := 0; len(d.rest) > 0; {
		n := d.count()
		if args += n; args > maxArguments {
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

// Write is the effect of a Program on one key.
//
//	uvarint len, key | u8 deleted | uvarint len, event | uvarint len, envelope
type Write struct {
	Key     []byte
	Deleted bool
	Envelope
	Event string // the name of Redis' keyspace event: set, del, expire, hset …
}

// AppendWrite appends the encoding of w to dst.
func AppendWrite(dst []byte, w *Write) []byte {
	dst = wire.AppendString(appendFlag(wire.AppendBytes(dst, w.Key), w.Deleted), w.Event)
	return wire.AppendBytes(dst, AppendEnvelope(nil, &w.Envelope))
}

// CutWrite reads a Write from the start of b.
func CutWrite(b []byte) (w Write, rest []byte, ok bool) {
	d := decoder{rest: b}
	w = Write{Key: d.bytes(), Deleted: d.flag(), Event: string(d.bytes())}
	w.Envelope, ok = cutEnvelope(d.bytes())
	return w, d.rest, ok
}

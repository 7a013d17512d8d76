package engine

import (
	"cmp"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/internal/script"
)

// Source is the bucket that a program reads.
type Source interface {
	// Get returns the state of key. An expired value does not exist.
	Get(key []byte) (codec.Result, error)
	// Now is the time from which times to live count.
	Now() time.Time
}

// Result is the outcome of a program.
type Result struct {
	Replies []codec.Reply // one per step
	Writes  []codec.Write // at most one per key
	Keys    [][]byte      // all that were watched, read or written

	// Changes lead to the same state as Writes, event by event. They are nil if there are too many.
	Changes  []codec.Write
	Abridged bool // some Changes, but not the last of a key, lack their value
}

const (
	maxReplies = codec.MaxValue + 256<<10 // bytes of a program's replies, which must fit a frame
	maxLoaded  = 64 << 20                 // bytes of the values that a program reads or makes
	maxWork    = 1 << 30                  // bytes that its commands go through
)

var (
	errChanged = wire.Errorf(wire.Unmet, "a watched key has changed: read it again and retry")
	errReplies = wire.Errorf(wire.TooLarge, "the replies have more than %d MiB: read less at a time", maxReplies>>20)
	errLoaded  = wire.Errorf(wire.TooLarge, "the commands read or make more than %d MiB: use fewer keys at a time", maxLoaded>>20)
	errWork    = wire.Errorf(wire.TooLarge, "the commands go through more than %d GiB: send fewer at a time", maxWork>>30)
)

// Run evaluates p. As in Redis, a step that fails has an error reply and the others still run. If
// Run returns an error, nothing is to be written.
func Run(src Source, p *codec.Program) (Result, error) { return (&state{src: src}).program(p) }

func (s *state) program(p *codec.Program) (Result, error) {
	for _, w := range p.Watches {
		r, err := s.src.Get(w.Key)
		if err != nil {
			return Result{}, err
		}
		if !w.Holds(&r) {
			return Result{}, errChanged
		}
		s.entry(w.Key)
	}
	replies := make([]codec.Reply, len(p.Steps))
	size := 0
	for i, step := range p.Steps {
		replies[i] = s.run(step)
		size += Size(&replies[i])
		if size > maxReplies {
			s.abort(errReplies)
		}
		if p.Strict {
			s.abort(replies[i].Err())
		}
		if s.err != nil {
			return Result{}, s.err
		}
	}
	return s.result(replies), nil
}

// state is a running program's view of the bucket: the source, overlaid with its own writes.
type state struct {
	src     Source
	entries []*entry          // in the order of first use
	index   map[string]*entry // of all entries but the first; most programs have only one
	loaded  int               // see hold
	work    int               // see spend
	span    *Span             // nil at a vnode
	nowMS   int64             // 0 until needed, then fixed
	history *history          // nil unless it is recorded
	scripts script.Budget
	err     error // ends the program
}

// entry is the state of one key.
type entry struct {
	key     []byte
	known   bool // it has been read or overwritten
	exists  bool
	expires uint64
	value   []byte // of a string
	hash    *hash  // nil for a string
	owned   bool   // nothing else refers to value, so it may be changed in place

	// Of the last change:
	event      string // empty if there was none
	keptExpiry bool
	last       int // position in the history
}

func (s *state) abort(err error) { s.err = cmp.Or(s.err, err) }

func (s *state) now() int64 {
	if s.nowMS == 0 {
		s.nowMS = s.src.Now().UnixMilli()
	}
	return s.nowMS
}

// entry returns the entry of key without reading it.
func (s *state) entry(key []byte) *entry {
	if len(s.entries) > 0 && string(s.entries[0].key) == string(key) {
		return s.entries[0]
	}
	if e := s.index[string(key)]; e != nil {
		return e
	}
	e := &entry{key: key}
	s.entries = append(s.entries, e)
	if len(s.entries) > 1 {
		if s.index == nil {
			s.index = map[string]*entry{}
		}
		s.index[string(key)] = e
	}
	return e
}

// get returns the entry of key. The empty key never exists.
func (s *state) get(key []byte) *entry {
	if len(key) == 0 || s.err != nil {
		return &entry{}
	}
	e := s.entry(key)
	if e.known {
		return e
	}
	r, err := s.src.Get(key)
	s.abort(err)
	v, exists := r.Newest()
	e.known = true
	e.exists = exists
	s.load(e, v)
	s.hold(len(v.Value))
	return e
}

// hold counts n bytes that the program keeps in memory, and reports whether it goes on.
func (s *state) hold(n int) bool {
	s.loaded += n
	if s.loaded > maxLoaded {
		s.abort(errLoaded)
	}
	return s.err == nil
}

// spend counts n bytes that a command goes through, and reports whether the program goes on.
func (s *state) spend(n int) bool {
	if n > maxWork-s.work {
		s.abort(errWork)
	} else {
		s.work += max(n, 0)
	}
	return s.err == nil
}

// put makes e a string, and keeps its expiry.
func (s *state) put(e *entry, value []byte, event string) {
	e.known = true
	e.exists = true
	e.value = value
	e.hash = nil
	e.owned = false
	s.changed(e, event)
}

func (s *state) delete(e *entry, event string) {
	*e = entry{key: e.key, known: true}
	s.changed(e, event)
}

// Bounds of a history, which must fit one log entry.
const (
	maxHistory       = 20_000  // changes
	maxHistoryValues = 2 << 20 // bytes
)

// history lists the changes of a program, one for each event of each command.
type history struct {
	changes  []codec.Write
	values   int  // bytes
	abridged bool // values are left out
}

// Record is Run for a bucket that is watched: it also returns Result.Changes.
func Record(src Source, p *codec.Program) (Result, error) {
	return (&state{src: src, history: &history{}}).program(p)
}

// changed notes that a command has changed e. event is the name of Redis' keyspace event.
func (s *state) changed(e *entry, event string) {
	e.event = event
	e.keptExpiry = false
	switch h := s.history; {
	case h == nil:
	case len(h.changes) == maxHistory:
		s.history = nil
	case e.exists && h.values+e.size() > maxHistoryValues:
		e.last = len(h.changes)
		h.abridged = true
		h.changes = append(h.changes, codec.Omitted(e.key, e.expires, event))
	default:
		e.last = len(h.changes)
		h.values += e.size()
		h.changes = append(h.changes, e.write())
	}
}

// keptExpiry marks e's last change, a SET, as one that has left the expiry as it was.
func (s *state) keptExpiry(e *entry) {
	e.keptExpiry = true
	if s.history != nil {
		s.history.changes[e.last].KeptExpiry = true
	}
}

func (e *entry) size() int {
	if e.hash != nil {
		return e.hash.size
	}
	return len(e.value)
}

// write returns the present state of e.
func (e *entry) write() codec.Write {
	w := codec.Write{Key: e.key, Deleted: !e.exists, Event: e.event, KeptExpiry: e.keptExpiry}
	w.Expires = e.expires
	w.Value = e.share(e.value)
	if e.hash != nil {
		w.Hash = true
		w.Value = e.hash.encode()
	}
	return w
}

// share returns b, a part of e's value, in memory that later commands do not change.
func (e *entry) share(b []byte) []byte {
	if e.owned {
		return slices.Clone(b)
	}
	return b
}

func (s *state) result(replies []codec.Reply) Result {
	res := Result{Replies: replies, Keys: make([][]byte, len(s.entries))}
	h := s.history
	for i, e := range s.entries {
		res.Keys[i] = e.key
		e.owned = false
		switch {
		case e.event == "":
		case h == nil:
			res.Writes = append(res.Writes, e.write())
		default:
			if h.changes[e.last].IsOmitted() {
				h.changes[e.last] = e.write()
			}
			res.Writes = append(res.Writes, h.changes[e.last])
		}
	}
	if h != nil {
		res.Changes = h.changes
		res.Abridged = h.abridged
	}
	return res
}

// Errors in Redis' words, which clients compare.
const (
	Syntax     = "ERR syntax error"
	NotInteger = "ERR value is not an integer or out of range"
	WrongType  = "WRONGTYPE Operation against a key holding the wrong kind of value"
	notFloat   = "ERR value is not a valid float"
)

// WrongArgs is the error for a wrong number of arguments.
func WrongArgs(command string) string {
	return "ERR wrong number of arguments for '" + command + "' command"
}

// OK is the reply of a command that has nothing to tell.
var OK = status("OK")

var null codec.Reply

func integer[T int | int64](n T) codec.Reply { return codec.Reply{Kind: codec.ReplyInt, Int: int64(n)} }

func bulk(b []byte) codec.Reply { return codec.Reply{Kind: codec.ReplyBulk, Bytes: b} }

func status(s string) codec.Reply { return codec.Reply{Kind: codec.ReplyStatus, Bytes: []byte(s)} }

func failure(s string) codec.Reply { return codec.Reply{Kind: codec.ReplyError, Bytes: []byte(s)} }

func refusal(err error) codec.Reply { return failure("ERR " + err.Error()) }

func array(items []codec.Reply) codec.Reply { return codec.Reply{Kind: codec.ReplyArray, Items: items} }

func flag(set bool) codec.Reply {
	if set {
		return integer(1)
	}
	return integer(0)
}

func optional(b []byte, exists bool) codec.Reply {
	if exists {
		return bulk(b)
	}
	return null
}

// Size is at least the length of r's encoding.
func Size(r *codec.Reply) int {
	const head, number = 5, 11
	if r.Kind == codec.ReplyInt {
		return number
	}
	n := head + len(r.Bytes)
	for i := range r.Items {
		n += Size(&r.Items[i])
	}
	return n
}

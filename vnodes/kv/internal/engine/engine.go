// Package engine implements the Redis commands on keys, once for all callers: a single command, a
// transaction, a script and the Go client. It reads from a [Source] and returns the writes, so the
// caller decides whether and when they take effect.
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
}

const (
	maxReplies = codec.MaxValue + 256<<10 // bytes of a program's replies, which must fit a frame
	maxLoaded  = 64 << 20                 // bytes of the values that a program reads
)

var (
	errChanged = wire.Errorf(wire.Unmet, "a watched key has changed: read it again and retry")
	errReplies = wire.Errorf(wire.TooLarge, "the replies have more than %d MiB: read less at a time", maxReplies>>20)
	errLoaded  = wire.Errorf(wire.TooLarge, "the commands read more than %d MiB: use fewer keys at a time", maxLoaded>>20)
)

// Run evaluates p. As in Redis, a step that fails has an error reply and the others still run. If
// Run returns an error, nothing is to be written.
func Run(src Source, p *codec.Program) (Result, error) {
	s := &state{src: src}
	for _, w := range p.Watches {
		r, err := src.Get(w.Key)
		if err != nil {
			return Result{}, err
		}
		if !w.Holds(&r) {
			return Result{}, errChanged
		}
		s.entry(w.Key)
	}
	replies, size := make([]codec.Reply, len(p.Steps)), 0
	for i, step := range p.Steps {
		replies[i] = s.run(step)
		if size += Size(&replies[i]); size > maxReplies {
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
	loaded  int               // bytes read from src
	nowMS   int64             // 0 until needed, then fixed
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
	event   string // of the last write; empty if there was none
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
	if s.entries = append(s.entries, e); len(s.entries) > 1 {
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
	e.known, e.exists, e.expires = true, exists, v.Expires
	if v.Hash {
		e.hash, err = parseHash(v.Value)
		s.abort(err)
	} else {
		e.value = slices.Clip(v.Value) // so that APPEND copies it
	}
	if s.loaded += len(v.Value); s.loaded > maxLoaded {
		s.abort(errLoaded)
	}
	return e
}

// put makes e a string, and keeps its expiry.
func (e *entry) put(value []byte, event string) {
	e.known, e.exists, e.value, e.hash, e.event = true, true, value, nil, event
}

func (e *entry) delete() { *e = entry{key: e.key, known: true, event: "del"} }

func (s *state) result(replies []codec.Reply) Result {
	res := Result{Replies: replies, Keys: make([][]byte, len(s.entries))}
	for i, e := range s.entries {
		if res.Keys[i] = e.key; e.event == "" {
			continue
		}
		w := codec.Write{Key: e.key, Deleted: !e.exists, Event: e.event}
		w.Expires, w.Value = e.expires, e.value
		if e.hash != nil {
			w.Hash, w.Value = true, e.hash.encode()
		}
		res.Writes = append(res.Writes, w)
	}
	return res
}

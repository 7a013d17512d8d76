package engine

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Span is a command whose keys no single vnode has. The coordinator of a transaction locks and reads
// them with Ref.Read, evaluates the command, and sends its writes to their partitions.
type Span struct {
	Refs []Ref

	step  codec.Step
	db    int            // the selected database
	index map[string]int // into Refs, by Ref.name
}

// Ref is a key of a Span.
type Ref struct {
	DB  int
	Key []byte

	name  []byte // under which the command knows it
	value bool   // the command needs more than its type and expiry
}

// alias is the name of a key in another database, for a command whose only other key is source.
func alias(source []byte) []byte { return append(slices.Clip(source), 0) }

// NewSpan returns the Span of step, which has the flag Spans, when db is selected.
func (c *Command) NewSpan(step codec.Step, db int) *Span {
	s := &Span{step: step, db: db, index: map[string]int{}}
	keys := c.Keys(step)
	if other, ok := c.Destination(step); ok && other != db {
		s.add(Ref{db, keys[0], keys[0], true})
		s.add(Ref{other, keys[len(keys)-1], alias(keys[0]), false})
		return s
	}
	for i, key := range keys {
		s.add(Ref{db, key, key, c.readsValue(i)})
	}
	return s
}

// readsValue reports whether a command with the flag Spans needs the value of its ith key.
func (c *Command) readsValue(i int) bool {
	switch c.Name {
	case "msetnx":
		return false
	case "bitop":
		return i > 0
	case "lcs":
		return true
	}
	return i == 0
}

func (s *Span) add(r Ref) {
	if i, again := s.index[string(r.name)]; again {
		s.Refs[i].value = s.Refs[i].value || r.value
	} else if codec.CheckKey(codec.DefaultBucket, r.Key) == nil { // the command reads no other
		s.index[string(r.name)] = len(s.Refs)
		s.Refs = append(s.Refs, r)
	}
}

// Read returns the step that reads r.
func (r *Ref) Read() codec.Step {
	if r.value {
		return codec.NewStep(readValue, r.Key)
	}
	return codec.NewStep(readType, r.Key)
}

// Lock returns a step that makes a transaction lock key.
func Lock(key []byte) codec.Step { return codec.NewStep(lockKey, key) }

// Evaluate runs the command on the replies to the reads of all Refs. It calls write with the steps that
// have its effect.
func (s *Span) Evaluate(reads []codec.Reply, write func(*Ref, codec.Step)) (codec.Reply, error) {
	res, err := (&state{src: spanSource{s, reads}, span: s, history: &history{}}).program(&codec.Program{Steps: []codec.Step{s.step}})
	if err != nil {
		return null, err
	}
	if res.Changes != nil && !res.Abridged {
		res.Writes = res.Changes
	}
	for _, w := range res.Writes {
		r := &s.Refs[s.index[string(w.Key)]]
		w.Key = nil
		write(r, codec.NewStep(writeKey, r.Key, codec.AppendWrite(nil, &w)))
	}
	return res.Replies[0], nil
}

type spanSource struct {
	*Span
	reads []codec.Reply
}

// Now is never needed: such commands only copy expiries.
func (spanSource) Now() time.Time { return time.Time{} }

func (s spanSource) Get(key []byte) (codec.Result, error) {
	r := &s.reads[s.index[string(key)]]
	if r.Kind != codec.ReplyBulk {
		return codec.Result{}, r.Err()
	}
	v, err := codec.ParseEnvelope(r.Bytes)
	return codec.Result{State: codec.Live, Expires: v.Expires, Value: v.Value, Hash: v.Hash}, err
}

// The names of the steps that only a coordinator sends.
const (
	lockKey   = "_lock"  // key
	readType  = "_type"  // key; replies an encoded Envelope without the value, or null
	readValue = "_value" // key; the same with the value
	writeKey  = "_write" // key, an encoded Write
)

func (c call) lockKey() codec.Reply {
	_, err := c.src.Get(c.args[1]) // fails if another transaction holds it
	c.abort(err)
	c.entry(c.args[1])
	return null
}

func (c call) readKey() codec.Reply {
	e := c.key()
	v := codec.Envelope{Expires: e.expires, Hash: e.hash != nil}
	if c.name == readValue {
		v = e.write().Envelope
	}
	return optional(codec.AppendEnvelope(nil, &v), e.exists)
}

var errBadWrite = wire.Errorf(wire.BadRequest, "the step %s has a malformed value", writeKey)

func (c call) writeKey() codec.Reply {
	const maxEvent = 16
	w, _, ok := codec.CutWrite(c.args[2])
	if ok && w.Hash {
		h, err := codec.ParseHash(w.Value)
		ok = err == nil && h.Check() == nil
	}
	switch {
	case !ok || w.Event == "" || len(w.Event) > maxEvent || len(c.args[1]) == 0 || len(w.Value) > codec.MaxValue:
		c.abort(errBadWrite)
	case w.Deleted:
		c.delete(c.entry(c.args[1]), w.Event)
	default:
		c.store(c.entry(c.args[1]), w.Envelope, w.Event)
	}
	return null
}

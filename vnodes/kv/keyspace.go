package kv

import (
	"bytes"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/internal/caller"
	"github.com/ringcore/ringcore/vnodes/kv/internal/engine"
)

// change is the new record of a key.
type change struct {
	value   []byte // an encoded Envelope or Object; nil for a plain tombstone
	deleted bool
	event   string // see codec.Write
	omitted bool   // the feed does not keep the value

	// Only a program sets these.
	keptExpiry bool // see codec.Write
	certain    bool // it is recorded even if the key has no value before and after
}

func (c change) store(tx records, key []byte) {
	if c.deleted {
		tx.Bury(key, c.value)
	} else {
		tx.Put(key, c.value)
	}
}

// deletion removes all values of a key.
var deletion = change{deleted: true, event: "del"}

// write stores c under a record key. Every write of a key goes through it.
func (v vnode) write(tx records, key []byte, c change) error {
	if err := v.checkLock(tx, key); err != nil {
		return err
	}
	switch f, err := v.feedFor(tx); {
	case err != nil:
		return err
	case f != nil:
		return f.write(key, c)
	}
	c.store(tx, key)
	return tx.Err()
}

// keyspace is the call's bucket, as a program reads it.
type keyspace struct {
	v  vnode
	tx reader
}

func (s keyspace) Now() time.Time { return s.tx.Now() }

func (s keyspace) Get(key []byte) (codec.Result, error) {
	if s.foreign(key) {
		return codec.Result{}, caller.ErrCrossSlot
	}
	return s.v.look(s.tx, codec.RecordKey(s.tx.Bucket(), key))
}

// foreign reports whether key may belong to another partition.
func (s keyspace) foreign(key []byte) bool {
	return !bytes.Equal(key, s.tx.Key()) && (s.v.ring == nil || s.v.ring().Locate(s.tx.Bucket(), key) != s.v.partition)
}

// evaluate runs p without writing anything. In a watched bucket the result has a write for each event.
func (v vnode) evaluate(tx reader, p *codec.Program) (engine.Result, error) {
	if err := codec.CheckKey(tx.Bucket(), tx.Key()); err != nil {
		return engine.Result{}, err
	}
	if !tx.Exact() {
		return engine.Result{}, caller.ErrQuorumBucket(tx.Bucket())
	}
	if tx.Capability(codec.ProgramCapability) == 0 {
		return engine.Result{}, caller.ErrOldMembers
	}
	s := keyspace{v, tx}
	run := engine.Run
	if caller.HasStep(p, engine.Writes) && v.watched(tx) {
		run = engine.Record
	}
	res, err := run(s, p)
	switch {
	case slices.ContainsFunc(res.Writes, func(w codec.Write) bool { return s.foreign(w.Key) }):
		err = caller.ErrCrossSlot
	case tx.Capability(codec.ProgramCapability) < 2 && slices.ContainsFunc(res.Replies, isRecentReply):
		err = caller.ErrNotRecent
	case slices.ContainsFunc(res.Writes, func(w codec.Write) bool { return w.Hash }):
		err = checkHashFormat(tx)
	}
	if caller.IsCrossSlot(err) && (p.Strict || len(p.Steps) == 0) && v.ring != nil && v.ring().Resized() != 0 {
		err = errRegroup
	}
	switch size := writesSize(tx.Bucket(), res.Changes); {
	case err != nil || res.Changes == nil:
	case p.Separate && (res.Abridged || size > maxFeedBatch):
		err = errNotSeparate
	case size <= codec.MaxPart:
		res.Writes = res.Changes
	}
	if !slices.ContainsFunc(res.Writes, func(w codec.Write) bool { return !w.Deleted && w.Event != "hdel" }) {
		tx.UseReserve() // it only deletes, but may store a lock, the rest of a hash, or entries of the feed
	}
	return res, err
}

// errRegroup refuses a Transact that has grouped its keys before a resize. With this code clients of all versions run it
// again.
var errRegroup = wire.Errorf(wire.Unmet, "the ring has got more partitions, and nothing was written: run the transaction again")

// isRecentReply reports whether r has a kind that needs version 2 of codec.ProgramCapability.
func isRecentReply(r codec.Reply) bool {
	return r.Kind > codec.ReplyMap || slices.ContainsFunc(r.Items, isRecentReply)
}

var errNotSeparate = wire.Errorf(wire.TooLarge, "the commands' changes do not fit one log entry: send them one by one")

// checkHashFormat refuses to store a hash while a version that cannot read it may still join. That
// ends with the version of the metadata that has exact buckets.
func checkHashFormat(tx reader) error {
	const exactBuckets = 4
	if tx.Capability("metadata") < exactBuckets {
		return caller.ErrQuorumBucket(tx.Bucket())
	}
	return nil
}

// apply stores the writes of a program in the call's bucket.
func (v vnode) apply(tx records, writes []codec.Write) (err error) {
	bulk := writesSize(tx.Bucket(), writes) > maxFeedBatch
	for i := 0; i < len(writes) && err == nil; i++ {
		w := &writes[i]
		c := change{deleted: w.Deleted, event: w.Event, omitted: bulk || w.IsOmitted(), keptExpiry: w.KeptExpiry}
		c.certain = w.Event != "expired" // the feed finds that out itself
		if !w.Deleted {
			c.value = codec.AppendEnvelope(nil, &w.Envelope)
		}
		err = v.write(tx, codec.RecordKey(tx.Bucket(), w.Key), c)
	}
	return err
}

// runProgram serves OpRun.
func (v vnode) runProgram(tx records, body []byte) ([]byte, error) {
	p, err := codec.ParseProgram(body)
	if err != nil {
		return nil, err
	}
	res, err := v.evaluate(tx, &p)
	if err != nil {
		return nil, err
	}
	return encodeReplies(res.Replies), v.apply(tx, res.Writes)
}

// queryProgram serves QueryRun.
func (v vnode) queryProgram(tx reader, body []byte) ([]byte, error) {
	p, err := codec.ParseProgram(body)
	if err != nil {
		return nil, err
	}
	if caller.HasStep(&p, engine.Writes|engine.Script) {
		return nil, wire.Errorf(wire.BadRequest, "a query cannot write or run a script: send the program as a command")
	}
	res, err := v.evaluate(tx, &p)
	if err != nil {
		return nil, err
	}
	return encodeReplies(res.Replies), nil
}

func encodeReplies(replies []codec.Reply) []byte {
	all := codec.Reply{Kind: codec.ReplyArray, Items: replies}
	return codec.AppendReply(make([]byte, 0, engine.Size(&all)), &all)
}

// promptProgram reports whether an encoded program is a single command other than a script.
func promptProgram(body []byte) bool {
	p, _ := codec.ParseProgram(body)
	return len(p.Steps) == 1 && !caller.HasStep(&p, engine.Script)
}

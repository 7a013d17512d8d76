package host

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"sync"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// foldLarge is the file size from which a partition queues in awaitFold.
const foldLarge = 4 << 20

// awaitFold lets large partitions go to a target one at a time. Together they would be no faster, since
// bulk work runs in turns; but each would collect a longer tail, and all would switch at once. done is idempotent.
func (h *outbound) awaitFold(ctx context.Context) (done func(), err error) {
	hs, s := h.source, &h.d.session
	var size int64
	for _, svc := range hs.involved(s, hs.rings.Ring()) {
		if info, err := os.Stat(filepath.Join(hs.cfg.Dir, slotFile(svc, s.Partition))); err == nil {
			size += info.Size()
		}
	}
	resumed := h.d.records.Load() > 0 // its tails are growing
	if size < foldLarge || resumed || s.Kind == ring.StepDrop {
		return func() {}, nil
	}
	h.d.enter(phaseQueued)
	entry, _ := hs.folding.LoadOrStore(s.To, make(chan struct{}, 1))
	lock := entry.(chan struct{})
	select {
	case lock <- struct{}{}:
		h.d.enter("begun")
		held, done := context.WithCancel(ctx) // an abort frees the lock even if the vnode hangs
		context.AfterFunc(held, func() { <-lock })
		return done, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// fold sends all durable records after those that the target has acknowledged. The tail
// collects what changes meanwhile.
func (h *outbound) fold(ctx context.Context, x *part) error {
	if x.whole {
		return nil
	}
	v := x.v
	if err := v.store.Sync(); err != nil { // what was appended before the tail began
		return err
	}
	var from []byte
	if x.folded != nil {
		from = append(bytes.Clone(x.folded), 0)
	}
	sent := x.folded != nil
	o := chunker{limit: h.source.cfg.ChunkBytes, turns: h.source.pacer, ctx: ctx, flush: func(o *chunker) error {
		if err := h.send(ctx, v, o); err != nil {
			return err
		}
		sent = true
		key := bytes.Clone(o.last)
		h.onAck(func() { x.folded = key })
		return nil
	}}
	err := v.store.Ascend(from, o.add)
	if err = errors.Join(err, o.end()); err != nil {
		return err
	}
	if sent && h.d.session.Kind != ring.StepDrop {
		if err := h.send(ctx, v, &o); err != nil { // an empty chunk ends the sorted part
			return err
		}
	}
	h.onAck(func() { x.whole = true })
	return nil
}

// send sends a chunk to every target.
func (h *outbound) send(ctx context.Context, v *vnode, o *chunker) error {
	if err := h.source.failpoint(wire.SourceChunk); err != nil {
		return err
	}
	if !h.sealed && !h.source.pacer.out.pass(ctx, o.bytes*len(h.pipes)) {
		return ctx.Err()
	}
	body := o.body()
	for _, p := range h.pipes {
		p.busy = h.source.pacer.busy.Load()
		if err := p.chunk(v.svc.id, body); err != nil {
			return err
		}
	}
	if records, size := o.records, o.bytes; len(h.pipes) > 0 {
		h.pipes[0].whenAcked(func() { h.d.count(records, size) }) // socket buffers hold megabytes
	}
	return nil
}

// sendTails sends the records whose keys changed since the last call and returns
// how many they were. Unless sealed, it waits until the targets have all of them.
func (h *outbound) sendTails(ctx context.Context) (int, error) {
	total := 0
	for _, x := range h.parts {
		keys := x.tail.take()
		maps.Copy(x.taken, keys)
		total += len(keys)
		h.d.total.Add(int64(len(keys)))
		if err := x.v.store.Sync(); err != nil { // then every key's record is durable
			return 0, err
		}
		o := chunker{limit: h.source.cfg.ChunkBytes, flush: func(o *chunker) error { return h.send(ctx, x.v, o) }}
		for k := range keys {
			r, ok, err := x.v.store.Get([]byte(k))
			if err != nil {
				return 0, err
			}
			if ok && !o.add([]byte(k), r) {
				break
			}
		}
		if err := o.end(); err != nil {
			return 0, err
		}
	}
	if h.sealed {
		return total, nil
	}
	for _, p := range h.pipes {
		if err := p.drain(); err != nil {
			return 0, err
		}
	}
	for _, x := range h.parts {
		clear(x.taken)
	}
	return total, nil
}

// tail notes the keys that change while a transfer runs. It holds each key once,
// so it is never larger than the vnode's keys.
type tail struct {
	mu   sync.Mutex
	keys map[string]struct{}
}

func (t *tail) note(writes []storage.Write) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range writes {
		t.keys[string(writes[i].Key)] = struct{}{}
	}
}

// take empties the tail and returns what was in it.
func (t *tail) take() map[string]struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	keys := t.keys
	t.keys = make(map[string]struct{})
	return keys
}

// give puts back keys whose records were not acknowledged.
func (t *tail) give(keys map[string]struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.Copy(t.keys, keys)
}

// follow starts a tail: it notes every key that is appended from now on.
func (v *vnode) follow() *tail {
	t := &tail{keys: make(map[string]struct{})}
	v.tailMu.Lock()
	v.tails[t] = struct{}{}
	v.tailMu.Unlock()
	return t
}

func (v *vnode) unfollow(t *tail) {
	v.tailMu.Lock()
	delete(v.tails, t)
	v.tailMu.Unlock()
}

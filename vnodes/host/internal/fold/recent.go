package fold

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// The keys of a leaf lie all over the file, so a fold of one leaf reads as much as a fold of all. A vnode therefore
// remembers what is written after a fold, for as long as that is little. The next backup can then do without the file.
const (
	maxRecentBytes     = 1 << 20  // written to one vnode
	maxNodeRecentBytes = 32 << 20 // written to all
	recentOverhead     = 64       // for each write
)

// recent is the records that were written since a snapshot.
type recent struct {
	total *atomic.Int64 // bytes in all of the node

	mu    sync.Mutex        // guards the rest
	tree  *storage.Tree     // of the snapshot; nil until its fold has ended
	items map[string][]byte // by key, as wire.AppendItem encodes them; nil once one is missing
	bytes int64
}

// remember starts over from a snapshot that is being taken. Worker only.
func (f *folds) remember(r *recent) {
	f.forget()
	f.recent = r
}

// forget has the next backup read the store. Worker only.
func (f *folds) forget() {
	if f.recent != nil {
		f.recent.drop()
		f.recent = nil
	}
}

// noteRecent adds writes that are about to be appended. Worker only.
func (f *folds) noteRecent(writes []storage.Write, done func(error)) func(error) {
	r := f.recent
	if r == nil {
		return done
	}
	complete := r.add(writes)
	if !complete {
		f.forget()
		return done
	}
	return func(err error) {
		if err != nil {
			r.drop()
		}
		done(err)
	}
}

// add reports false if r cannot keep the writes.
func (r *recent) add(writes []storage.Write) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, w := range writes {
		n := int64(2*len(w.Key) + len(w.Record.Value) + recentOverhead)
		if r.items == nil || r.bytes+n > maxRecentBytes || r.total.Load()+n > maxNodeRecentBytes {
			return false
		}
		r.bytes += n
		r.total.Add(n)
		r.items[string(w.Key)] = wire.AppendItem(nil, &wire.Item{Key: w.Key, Stamp: w.Record.Stamp, Deleted: w.Record.Deleted(), Value: w.Record.Value})
	}
	return true
}

func (r *recent) drop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.total.Add(-r.bytes)
	r.bytes = 0
	r.items = nil
}

func (r *recent) setTree(tree *storage.Tree) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tree = tree
}

// follows reports whether r has all that was written since the store had that hash tree.
func (r *recent) follows(tree *storage.Tree) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.items != nil && r.tree != nil && *r.tree == *tree
}

// appendTo appends the records to dst, in key order.
func (r *recent) appendTo(dst []byte) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(r.items)) {
		dst = append(dst, r.items[key]...)
	}
	return dst
}

// emitRecent answers service.FoldRecent.
func (f *folds) emitRecent(ctx context.Context, body []byte, emit func(*wire.Item) error) error {
	tree, err := parseTree(body)
	if err != nil {
		return err
	}
	var r *recent
	var value []byte
	err = f.v.Await(ctx, func(slot.Turn) {
		r = f.recent
		if r != nil {
			value = r.appendTo([]byte{service.FoldRecent})
		}
	})
	if err != nil {
		return err
	}
	if err := f.v.Store.Sync(); err != nil { // a write that fails drops r
		return err
	}
	if r == nil || !r.follows(tree) {
		value = nil
	}
	return emit(&wire.Item{Key: []byte{service.FoldRecent}, Value: value})
}

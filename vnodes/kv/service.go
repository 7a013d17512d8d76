package kv

import (
	"time"

	"github.com/ringcore/ringcore/internal/services/optional"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Service returns the key/value service with n replicas, or the cluster's number if n is 0. self is the
// registering node, whose id appears in ping replies. siblings reports whether a bucket keeps concurrent
// values; nil means that none does.
func Service(n int, self ring.NodeID, siblings func(bucket string) bool) vnodes.Service {
	if siblings == nil {
		siblings = func(string) bool { return false }
	}
	var locks lockTables
	return vnodes.Service{
		Name: codec.Service,
		N:    n,
		New: func(p ring.Partition) vnodes.Vnode {
			return vnode{partition: p, node: self, siblings: siblings, locks: locks.open(p), unwatched: new(unwatched)}
		},
	}
}

// WithRing returns s, a result of [Service], with access to the current ring. Without it a vnode cannot
// tell which keys are its own, and refuses commands on several keys.
func WithRing(s vnodes.Service, current func() *ring.Ring) vnodes.Service {
	plain := s.New
	s.New = func(p ring.Partition) vnodes.Vnode {
		v := plain(p).(vnode)
		v.ring = current
		return v
	}
	return s
}

// WithExact returns s, a result of [Service], with the buckets exact for which exact is true.
func WithExact(s vnodes.Service, exact func(bucket string) bool) vnodes.Service {
	plain := s.New
	s.New = func(p ring.Partition) vnodes.Vnode { return exacter{plain(p).(vnode), exact} }
	return s
}

type exacter struct {
	vnode
	exact func(bucket string) bool
}

// Exact implements vnodes.Exacter.
func (v exacter) Exact(bucket string) bool { return v.exact(bucket) }

var (
	_ vnodes.Querier         = vnode{}
	_ vnodes.Coverer         = vnode{}
	_ vnodes.CoverPruner     = vnode{}
	_ vnodes.Merger          = vnode{}
	_ vnodes.Superseder      = vnode{}
	_ vnodes.Expirer         = vnode{}
	_ vnodes.Resolver        = vnode{}
	_ vnodes.BlindCommander  = vnode{}
	_ vnodes.PureQuerier     = vnode{}
	_ vnodes.PromptCommander = vnode{}
	_ vnodes.Placer          = vnode{}
	_ vnodes.Splitter        = vnode{}
	_ vnodes.Restorer        = vnode{}
	_ vnodes.Invalidator     = vnode{}
)

// Command implements vnodes.Vnode.
func (v vnode) Command(tx *vnodes.Tx, cmd []byte) ([]byte, error) { return v.command(tx, cmd) }

// Query implements vnodes.Querier.
func (v vnode) Query(tx *vnodes.Tx, q []byte) ([]byte, error) { return v.query(tx, q) }

// Cover implements vnodes.Coverer.
func (v vnode) Cover(tx *vnodes.Tx, req []byte, emit func(vnodes.Item) error) error {
	return v.cover(tx, req, emit)
}

// Prune implements vnodes.CoverPruner.
func (v vnode) Prune(req []byte, p ring.Partition) bool {
	if codec.CoverUsage.Is(req) {
		listed, all := bucketsToRecount(req, p)
		return !all && len(listed) == 0
	}
	c, err := codec.ParseCover(req)
	return err == nil && !c.Touches(uint16(p))
}

// Blind implements vnodes.BlindCommander.
func (v vnode) Blind(cmd []byte) bool { return codec.Blind(cmd) }

// Prompt implements vnodes.PromptCommander.
func (v vnode) Prompt(cmd []byte) bool {
	return !codec.IsTxn(cmd) && !codec.OpFeed.Is(cmd) && (!codec.OpRun.Is(cmd) || promptProgram(cmd[1:]))
}

// PureQueries implements vnodes.PureQuerier.
func (v vnode) PureQueries() {}

// Merge implements vnodes.Merger.
func (v vnode) Merge(_ []byte, have, incoming vnodes.Record) vnodes.Record {
	return record(codec.Merge(stored(&have), stored(&incoming)))
}

// Superseded implements vnodes.Superseder.
func (v vnode) Superseded(_ []byte, have, fresh vnodes.Record) bool {
	h, f := stored(&have), stored(&fresh)
	return codec.Supersedes(&h, &f)
}

// Expires implements vnodes.Expirer.
func (v vnode) Expires(r vnodes.Record) time.Time {
	s := stored(&r)
	return codec.ExpiryTime(s.Expires())
}

// Expire implements vnodes.Expirer.
func (v vnode) Expire(r vnodes.Record, now time.Time) vnodes.Record {
	s := stored(&r)
	return record(s.Expire(unixMS(now)))
}

// MergeItems makes one coverage item of those of two replicas.
func (v vnode) MergeItems(req []byte, a, b vnodes.Item) (vnodes.Item, error) {
	return codec.MergeItems(req, &a, &b)
}

// Resolve implements vnodes.Resolver: the newest result wins, versions are merged;
// any pong will do.
func (v vnode) Resolve(q []byte, replies [][]byte) ([]byte, error) {
	if (codec.QueryRun.Is(q) || codec.QueryFeed.Is(q) || codec.QueryFeedSeek.Is(q)) && len(replies) > 0 {
		return replies[0], nil // only an exact vnode answers it
	}
	op, err := codec.ParseQuery(q)
	if err != nil {
		return nil, err
	}
	if op == codec.QueryPing && len(replies) > 0 {
		return replies[0], nil
	}
	return codec.Resolve(replies)
}

// Place implements vnodes.Placer.
func (v vnode) Place(record []byte) (bucket string, key []byte) {
	if bucket := codec.FeedBucket(record); bucket != "" {
		return bucket, record // converted with its bucket, and never restored
	}
	b, key, err := codec.SplitRecordKey(record)
	if err != nil {
		return "", record // malformed: it belongs to no bucket
	}
	return string(b), key
}

// Split implements vnodes.Splitter. A change feed goes on in each successor, with the entries and timers of its keys.
func (v vnode) Split(record []byte, r vnodes.Record) (bucket string, key []byte, to vnodes.Share) {
	if codec.IsLockRecord(record) {
		return "", nil, vnodes.ToNone // no transaction is open at the switch
	}
	bucket = codec.FeedBucket(record)
	if bucket == "" {
		bucket, key = v.Place(record)
		return bucket, key, vnodes.ToAddressed
	}
	key = codec.FeedSubject(record, r.Value)
	if key == nil || r.Deleted() {
		return "", nil, vnodes.ToAll
	}
	return bucket, key, vnodes.ToAddressed
}

// Restored implements vnodes.Restorer. A last-write-wins value takes the new stamp. In a bucket
// with siblings it keeps its own, so that a context from before the backup still covers it.
func (v vnode) Restored(record []byte, r vnodes.Record) []byte {
	bucket, _ := v.Place(record)
	s := stored(&r)
	if s.IsObject() || !v.siblings(bucket) {
		return r.Value
	}
	o, err := s.Object()
	if err != nil {
		return r.Value
	}
	return codec.AppendObject(nil, &o)
}

var _ optional.Reviver = vnode{}

// Revived brings back siblings that were deleted since the backup. The host calls it in a restore.
func (v vnode) Revived(deleted, restored vnodes.Record) vnodes.Record {
	d, r := stored(&deleted), stored(&restored)
	o, err := d.Object()
	old, errOld := r.Object()
	if err != nil || errOld != nil {
		return deleted
	}
	o.PutAgain(&old, deleted.Stamp)
	return record(codec.StoredObject(deleted.Stamp, &o))
}

// Invalidate implements vnodes.Invalidator. The vnode caches only the absence of locks and of feeds, whose
// records are those of the empty bucket.
func (v vnode) Invalidate(key []byte) {
	if len(key) > 0 && key[0] == 0 {
		v.locks.emptyIn.Store(nil)
		*v.unwatched = unwatched{}
	}
}

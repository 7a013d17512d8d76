package typed

import (
	"bytes"
	"cmp"
	"errors"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/jsoncodec"
	"github.com/ringcore/ringcore/internal/services/paging"
)

// Mergeable describes the records of a leaderless service, which several replicas may change concurrently. Its one
// Merge function reconciles stored versions, replies to queries, the items of a [Cover] and the records of an
// [Aggregate].
//
// All records of the service must be of type T, and the codec must encode equal values to equal bytes, as JSON does. Do
// not delete a record: represent the deletion inside T instead, for example with a flag. A deleted record leaves only a
// tombstone (deletion marker), which does not say which value was deleted. A merge with a replica that still has the
// value would therefore bring it back.
//
// A stored value may have fields that T lacks, for example because a newer release wrote it. A merge preserves such
// unknown fields. If both versions have the same unknown field, and Merge returns a value equal to one of the two
// versions, the field is taken from that version. Otherwise it is taken from the newer version.
//
// If an unknown field cannot be preserved, the merge drops it, and the cluster's status shows a warning. The merge does
// not fail, because the replicas would then never converge.
type Mergeable[T any] struct {
	Records[T]
	// Merge combines two versions of a value into one. It may modify either argument and return it. It must be idempotent,
	// commutative and associative, and must not lose either of two concurrent updates. Package vnodetest checks these
	// properties. A missing record is passed as the zero T.
	Merge func(a, b T) T
}

// Vnode returns a vnode (the object that serves one partition) that has the given methods, and merges concurrent
// versions of its records with s.Merge.
func (s Mergeable[T]) Vnode(methods ...Method) Merged {
	return Merged{Methods: methods, values: s.mergeValues, losses: s.losses}
}

// mergeValues merges two encoded values; an empty one is a tombstone's. Of a field that T lacks, the version in a
// is preferred.
func (s Mergeable[T]) mergeValues(a, b []byte) ([]byte, error) {
	switch {
	case len(a) == 0:
		return b, nil
	case len(b) == 0 || bytes.Equal(a, b):
		return a, nil
	}
	x, err := s.Parse(a)
	if err != nil {
		return nil, err
	}
	y, err := s.Parse(b)
	if err != nil {
		return nil, err
	}
	values := storingOf[T](s.Codec)
	merged, err := values.marshal(s.Merge(x, y))
	if err == nil && values.shape.Suspected() {
		merged = values.shape.KeepOfBoth(values.codec, merged, a, b)
	}
	return merged, err
}

// losses implements Merged.MergeLosses.
func (s Mergeable[T]) losses(merged, version []byte) (all []ringcore.Warning) {
	if len(version) == 0 || bytes.Equal(merged, version) {
		return nil
	}
	warn := func(subject, text string) {
		all = append(all, ringcore.Warning{Kind: "field_lost", Subject: subject, Text: text})
	}
	values := storingOf[T](s.Codec)
	if _, err := values.dropped(version); errors.Is(err, jsoncodec.ErrUpgradeLoses) {
		warn(err.Error(), "a merge has replaced a value of an older version: "+err.Error())
	}
	if values.shape.Suspected() {
		for _, field := range values.shape.LostInMerge(values.codec, merged, version) {
			warn(field, "a merge could not keep the stored field "+field+", which this program does not know"+upgradeAdvice)
		}
	}
	return all
}

// Of implements the query without a handler of your own. The query reads the record of the called key from several
// replicas, combines their values with s.Merge, and returns the result. If there is no record, it returns the zero R.
func (q Query[A, R]) Of(s Mergeable[R]) Method {
	return q.ByResolving(func(tx *ringcore.Tx, _ A) (R, error) {
		v, _, err := s.Get(tx, tx.Key())
		return v, err
	}, s.Merge)
}

// Of implements the coverage query as a filtered list of the service's records. The replicas' versions of each record
// are combined with s.Merge, and the record is listed if the function keep returns true for the merged value. If keep
// is nil, all records are listed. keep must depend only on its arguments.
func (c Cover[A, T]) Of(s Mergeable[T], keep func(args A, key []byte, v T) bool) Method {
	// A rejected item still carries its value: merged with another replica's it may pass.
	item := func(tx *ringcore.Tx, args A, it ringcore.Item, v T) (_ ringcore.Item, err error) {
		it.Deleted = keep != nil && !keep(args, it.Key, v)
		it.Value, err = storingOf[T](or(c.Codec)).reply(tx, v)
		return it, err
	}
	m := c.each(func(tx *ringcore.Tx, args A, it ringcore.Item, r ringcore.Record) (ringcore.Item, error) {
		v, err := s.Parse(r.Value)
		if err != nil {
			return it, err
		}
		return item(tx, args, it, v)
	})
	m.mergeItems = func(body []byte, older, newer ringcore.Item) (ringcore.Item, error) {
		if len(older.Value) == 0 || len(newer.Value) == 0 {
			return newer, nil // one is a tombstone
		}
		args, err := arguments[A](c.Codec, body)
		a, err := reply[T](c.Codec, c.Name, older.Value, err, wire.Internal)
		b, err := reply[T](c.Codec, c.Name, newer.Value, err, wire.Internal)
		if err != nil {
			return newer, err
		}
		return item(nil, args, newer, s.Merge(a, b))
	}
	return m
}

// Merged is the vnode that [Mergeable.Vnode] makes: a ringcore.Merger, Resolver and CoverMerger. To add hooks or
// fields, embed it in a type of your own.
type Merged struct {
	Methods
	values func(a, b []byte) ([]byte, error)
	losses func(merged, version []byte) []ringcore.Warning
}

// Merge implements ringcore.Merger. It panics if a value cannot be decoded. That fails only the current call,
// whereas picking one version would lose the other.
func (m Merged) Merge(key []byte, have, incoming ringcore.Record) ringcore.Record {
	preferred, other := have.Value, incoming.Value
	// Equal stamps are left by merges. Of two such values, the longer has usually absorbed the other.
	if cmp.Or(have.Stamp.Compare(incoming.Stamp), cmp.Compare(len(preferred), len(other)), bytes.Compare(preferred, other)) < 0 {
		preferred, other = other, preferred
	}
	value, err := m.values(preferred, other)
	if err != nil {
		panic(inRecord(key, err))
	}
	r := have.Newer(incoming)
	r.Value = value
	return r
}

// MergeLosses compares the result of a merge, merged, with one of its inputs, version. It returns a warning for each
// stored field that the merge has dropped.
//
// Deprecated: Not for authors. It is exported for the node.
func (m Merged) MergeLosses(merged, version []byte) []ringcore.Warning {
	if m.losses == nil { // a literal, in a vnode with a Merge of its own
		return nil
	}
	return m.losses(merged, version)
}

// Resolve implements ringcore.Resolver.
func (m Merged) Resolve(q []byte, replies [][]byte) ([]byte, error) {
	return m.ResolveQuery(q, replies)
}

// MergeItems implements ringcore.CoverMerger.
func (m Merged) MergeItems(req []byte, a, b ringcore.Item) (ringcore.Item, error) {
	return m.MergeItemsBy(m, req, a, b)
}

// MergeItemsBy merges two replicas' items for the aggregate or coverage query that req names. If your vnode has its own
// Merge method, also give it the MergeItems method below. Otherwise aggregates see the newest version of each record
// instead of the merged version.
//
//	func (v vnode) MergeItems(req []byte, a, b ringcore.Item) (ringcore.Item, error) {
//		return v.MergeItemsBy(v, req, a, b)
//	}
func (m Methods) MergeItemsBy(merger ringcore.Merger, req []byte, a, b ringcore.Item) (ringcore.Item, error) {
	if a.Stamp.Compare(b.Stamp) > 0 {
		a, b = b, a
	}
	if a.Deleted == b.Deleted && bytes.Equal(a.Value, b.Value) {
		return b, nil
	}
	f, args, err := m.find(cover, req)
	switch {
	case f.header.Has(header.Paged) && paging.IsStop(b.Value):
		return b, nil
	case f.header.Has(header.ByRange):
		return b, nil // only failures share a key
	case err != nil:
		return b, err
	case f.header.Has(header.ByRecord):
		return f.mergeRecords(merger, a, b)
	}
	if f.mergeItems == nil {
		return b, ringcore.Errorf(wire.Internal,
			"replicas answer the coverage query %q differently and it has no rule for that: implement it with Of", f.name)
	}
	return f.mergeItems(args, a, b)
}

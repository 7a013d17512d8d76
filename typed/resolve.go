package typed

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// ByResolving is like By, for a leaderless service, in which several replicas answer a query. fn runs on each of those
// replicas. The function passed as two then combines their replies, a pair at a time. Its result must not depend on the
// order of the replies, or on duplicates among them. The vnode's Resolve method must call [Methods.ResolveQuery], which
// applies two.
func (q Query[A, R]) ByResolving(fn func(tx *ringcore.Tx, args A) (R, error), two func(a, b R) R) Method {
	m := q.By(fn)
	m.resolve = func(replies [][]byte) ([]byte, error) { return combine(q.Codec, q.Name, replies, two) }
	return m
}

// ResolveQuery combines the replies of several replicas to the encoded query q. It uses the function that the query was
// given by [Query.ByResolving] or [Query.Of]. If the query has no such function and the replies differ, it fails. A
// [Merged] vnode calls ResolveQuery automatically. Any other vnode needs this method, which makes it a
// ringcore.Resolver:
//
//	func (v vnode) Resolve(q []byte, replies [][]byte) ([]byte, error) { return v.ResolveQuery(q, replies) }
func (m Methods) ResolveQuery(q []byte, replies [][]byte) ([]byte, error) {
	if agree(replies) {
		return replies[0], nil
	}
	f, err := m.lookUp(query, q)
	if err != nil {
		return nil, err
	}
	if f.resolve == nil {
		return nil, ringcore.Errorf(wire.Internal,
			"replicas answer the query %q differently and it has no rule for that: implement it with Of or ByResolving", f.name)
	}
	return f.resolve(replies)
}

// Resolve helps to implement the Resolve method of a vnode whose only query is q. It combines the replies of several
// replicas into one, two at a time. If all replies are equal, it returns that reply unchanged. Otherwise it fails if a
// reply cannot be decoded as R, or looks like another type: a JSON object that has a field unknown to R, and also lacks
// one of R's fields. A reply does not say which query it answers, so a vnode (your service's struct) with several queries
// must use [Query.ByResolving].
func (q Query[A, R]) Resolve(replies [][]byte, two func(a, b R) R) ([]byte, error) {
	if agree(replies) {
		return replies[0], nil
	}
	resolved, err := combine(q.Codec, q.Name, replies, two)
	if err != nil {
		return nil, err
	}
	var whole []byte // the winning reply, with the fields that R lacks
	for _, b := range replies {
		asR, err := combine(q.Codec, q.Name, [][]byte{b}, two)
		if err != nil {
			return nil, err
		}
		if otherShape(b, asR) {
			return nil, ringcore.Errorf(wire.Internal, "the rule of the query %q was given replies that are no %T: "+
				"with several queries, implement each with ByResolving and let Resolve call ResolveQuery", q.Name, *new(R))
		}
		if bytes.Equal(asR, resolved) && bytes.Compare(b, whole) > 0 {
			whole = b
		}
	}
	if whole != nil {
		return whole, nil
	}
	return resolved, nil
}

// agree reports whether there are replies, and all are equal.
func agree(replies [][]byte) bool {
	return len(replies) > 0 && !slices.ContainsFunc(replies[1:], func(b []byte) bool { return !bytes.Equal(b, replies[0]) })
}

// combine decodes replies, folds them with two and encodes the result.
func combine[R any](c Codec, name string, replies [][]byte, two func(a, b R) R) ([]byte, error) {
	var all R
	for i, b := range replies {
		r, err := reply[R](c, name, b, nil, wire.Internal)
		if err != nil {
			return nil, err
		}
		if i == 0 {
			all = r
		} else {
			all = two(all, r)
		}
	}
	return or(c).Marshal(all)
}

// otherShape reports whether a JSON object was decoded as the wrong type, given what came
// of encoding it again. Another version of the same type only adds or only lacks fields.
func otherShape(original, again []byte) bool {
	had, has := fieldsOf(original), fieldsOf(again)
	shared := 0
	for name := range had {
		if has[name] {
			shared++
		}
	}
	return shared < len(had) && (shared < len(has) || shared == 0)
}

// fieldsOf is the set of a JSON object's field names in lower case; nil for anything else.
func fieldsOf(b []byte) map[string]bool {
	var object map[string]json.RawMessage
	if json.Unmarshal(b, &object) != nil {
		return nil
	}
	names := make(map[string]bool, len(object))
	for name := range object {
		names[strings.ToLower(name)] = true
	}
	return names
}

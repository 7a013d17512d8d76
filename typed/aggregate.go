package typed

import (
	"context"
	"errors"
	"iter"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/header"
)

// Aggregate declares a map-reduce query over all records of a service, such as a count, a sum, the top k or a
// result per group. The function given to By maps each record to an R, and Reduce combines those.
//
//	var total = typed.Aggregate[struct{}, int]{Service: "game", Name: "total", Reduce: typed.Sum[int]}
//
// Each record is counted once, even if nodes fail or partitions move during the call. The result reflects every write
// that a majority of the replicas acknowledged before the call began. The result is not a snapshot: it may include only
// some of the writes of a concurrent command.
//
// If the service is exact (strongly consistent) or has one replica, an aggregate is cheap: each partition reduces its
// own records, and sends only that partial result to the caller.
//
// In a leaderless service, no single replica is known to have every write. So each record is read from a quorum of
// replicas, its versions are merged, and the caller does the reducing. That costs as much as listing all records. An
// exact service also falls back to this slower method while one of its partitions has no leader.
//
// A leaderless service that is built with [Mergeable] merges the versions for an aggregate automatically. If you
// implement ringcore.Merger yourself, also add the MergeItems method that [Methods.MergeItemsBy] shows.
type Aggregate[A, R any] struct {
	Service string
	Name    string // unique among the service's aggregates; keep it stable across releases
	Codec   Codec  // JSON if nil
	// Reduce combines two partial results into one. It may modify either argument and return it. It must be commutative
	// and associative. See [Sum], [Top] and [GroupBy].
	Reduce func(a, b R) R
	// ReduceFor, if set, is used instead of Reduce. It builds the reduce function from the arguments of the call, for
	// example for a top-k query in which the caller chooses k.
	ReduceFor func(args A) func(a, b R) R
}

// By sets the function that maps a record to a result, or returns false to skip the record. The function must
// depend only on its arguments, and may be called concurrently. It is not called for deleted records. key and r are
// valid only during the call, so the result must not share their memory.
func (g Aggregate[A, R]) By(fn func(args A, key []byte, r ringcore.Record) (R, bool, error)) Method {
	ofMaps := fn == nil && readsKeys[A, R]()
	read := func(tx *ringcore.Tx, args A, key []byte, r ringcore.Record) (R, bool, error) {
		if ofMaps {
			return readKey[A, R](tx, args, key)
		}
		return fn(args, key, r)
	}
	return Method{kind: aggregate, name: g.Name, service: g.Service, takes: parameterOf[A](g.Codec), endpoint: g.endpoint, accumulate: func(body []byte) (accumulator, error) {
		args, err := arguments[A](g.Codec, body)
		if err != nil {
			return accumulator{}, err
		}
		sum, err := g.begin(args)
		return accumulator{
			ofMaps: ofMaps,
			narrow: func(tx *ringcore.Tx) ([]string, bool) {
				keys, others, known := selectKeys[A, R](tx, args, nil)
				if known {
					sum.add(others)
				}
				return keys, known
			},
			scan: func(tx *ringcore.Tx, from []byte) iter.Seq2[[]byte, bool] { return scanKeys[A, R](tx, args, "", from) },
			add: func(tx *ringcore.Tx, key []byte, r ringcore.Record) error {
				v, ok, err := read(tx, args, key, r)
				if ok && err == nil {
					sum.add(v)
				}
				return inRecord(key, err)
			},
			take: func(tx *ringcore.Tx) ([]byte, bool, error) {
				if !sum.begun {
					return nil, false, nil
				}
				sum.begun = false
				b, err := storingOf[R](or(g.Codec)).reply(tx, sum.value)
				return b, true, err
			},
		}, err
	}}
}

// Body returns the encoded request for the aggregate, for use with package vnodetest.
func (g Aggregate[A, R]) Body(args A) ([]byte, error) { return g.body(header.ByRecord, args) }

func (g Aggregate[A, R]) body(form header.Marks, args A) ([]byte, error) {
	b, err := callBody(aggregate, g.Codec, g.Name, args)
	return header.Header{Marks: form}.Wrap(b), err
}

// Do runs the aggregate over all records, and returns the result. That is the zero R if there are no records, or all
// were skipped. It never returns a partial result: if partitions cannot be read, the error is ErrUnavailable.
func (g Aggregate[A, R]) Do(ctx context.Context, on Caller, args A) (R, error) {
	r, err := g.run(ctx, on, args, header.ByRange, ringcore.One)
	if errors.Is(err, errInexact) {
		return g.run(ctx, on, args, header.ByRecord, wire.QuorumDefault)
	}
	return r, err
}

func (g Aggregate[A, R]) run(ctx context.Context, on Caller, args A, form header.Marks, quorum ringcore.Quorum) (zero R, _ error) {
	sum, err := g.begin(args)
	if err != nil {
		return zero, err
	}
	body, err := g.body(form, args)
	if err != nil {
		return zero, err
	}
	result, err := on.Cover(ctx, g.Service, body, ringcore.CoverOptions{R: quorum}, func(it ringcore.CoverItem) error {
		b, _, err := parsePartial(it.Item.Value)
		v, err := reply[R](g.Codec, g.Name, b, err, wire.Internal)
		if err == nil {
			sum.add(v)
		}
		return err
	})
	if err := complete(g.Name, result, err); err != nil {
		return zero, err
	}
	return sum.value, nil
}

func (g Aggregate[A, R]) begin(args A) (*reduction[R], error) {
	reduce := g.Reduce
	if g.ReduceFor != nil {
		reduce = g.ReduceFor(args)
	}
	if reduce == nil {
		return nil, ringcore.Errorf(wire.BadRequest, "the aggregate %q has no Reduce: declare it with one, such as typed.Sum", g.Name)
	}
	return &reduction[R]{reduce: reduce}, nil
}

// reduction is a result so far. It starts from the first value, so that reduce needs no neutral
// element: a minimum has none.
type reduction[R any] struct {
	reduce func(a, b R) R
	value  R
	begun  bool
}

func (s *reduction[R]) add(v R) {
	if s.begun {
		v = s.reduce(s.value, v)
	}
	s.value = v
	s.begun = true
}

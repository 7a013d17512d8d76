package workload

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// The doors of the Go client and of an embedded node.
var (
	goClient = &door{name: "Go client", run: stepwise(clientStep)}
	goBatch  = &door{name: "Go batch", run: func(ctx context.Context, r *request) []reply {
		return clientBatch(ctx, r, r.client, client.ReadOptions{})
	}}
	goTransact = &door{name: "Go Transact", atomic: true, run: func(ctx context.Context, r *request) []reply {
		return transact(ctx, r, r.client.Transact)
	}}
	goListing  = &door{name: "Go listing", run: clientListing}
	goSiblings = &door{name: "Go client", run: stepwise(clientSiblings)}
	goService  = &door{name: "Go client", run: stepwise(clientService)}

	embedded         = &door{name: "embedded", via: viaEmbedding, run: stepwise(nodeStep)}
	embeddedBatch    = &door{name: "embedded batch", via: viaEmbedding, run: nodeBatch}
	embeddedTransact = &door{name: "embedded Transact", via: viaEmbedding, atomic: true, run: func(ctx context.Context, r *request) []reply {
		return transact(ctx, r, r.Node.KV().Transact)
	}}
	embeddedListing  = &door{name: "embedded listing", via: viaEmbedding, run: nodeListing}
	embeddedSiblings = &door{name: "embedded", via: viaEmbedding, run: stepwise(nodeSiblings)}
	embeddedService  = &door{name: "embedded", via: viaEmbedding, run: stepwise(nodeService)}
)

// clientStep runs any step of a register or counter. Its swap, like that of other doors, relies on values being
// unique: a key that was written since the read no longer has the old value.
func clientStep(ctx context.Context, r *request, s step) (string, error) {
	c := r.client
	key := []byte(s.key)
	switch s.verb {
	case set:
		return "", c.Put(ctx, r.bucket, key, []byte(s.arg), client.WriteOptions{})
	case take:
		obj, err := c.Delete(ctx, r.bucket, key, client.WriteOptions{})
		return string(obj.Value), err
	case add:
		sum, err := c.Increment(ctx, r.bucket, key, number(s.arg), client.WriteOptions{})
		return strconv.FormatInt(sum, 10), err
	case swap:
		o := client.WriteOptions{IfAbsent: true}
		if s.old != "" {
			obj, err := c.Get(ctx, r.bucket, key, client.ReadOptions{})
			if err != nil || string(obj.Value) != s.old {
				return "", err
			}
			o = client.WriteOptions{IfUnchanged: true, Context: obj.Context}
		}
		return conditional(c.Put(ctx, r.bucket, key, []byte(s.arg), o))
	}
	obj, err := c.Get(ctx, r.bucket, key, client.ReadOptions{})
	return string(obj.Value), err
}

func nodeStep(ctx context.Context, r *request, s step) (string, error) {
	store := r.Node.KV()
	key := []byte(s.key)
	switch s.verb {
	case set:
		return "", store.Put(ctx, r.bucket, key, []byte(s.arg), kv.Options{})
	case take:
		obj, err := store.Delete(ctx, r.bucket, key, kv.Options{})
		return string(obj.Value), err
	case add:
		sum, err := store.Increment(ctx, r.bucket, key, number(s.arg), kv.Options{})
		return strconv.FormatInt(sum, 10), err
	case swap:
		cond := codec.IfAbsent
		o := kv.Options{}
		if s.old != "" {
			obj, err := store.Get(ctx, r.bucket, key, o)
			if err != nil || string(obj.Value) != s.old {
				return "", err
			}
			cond = codec.IfUnchanged
			o.Context = obj.Context
		}
		out, err := store.PutIf(ctx, r.bucket, key, []byte(s.arg), cond, o)
		if !out.Applied {
			return "", err
		}
		return yes, err
	}
	obj, err := store.Get(ctx, r.bucket, key, kv.Options{})
	return string(obj.Value), err
}

// batcher is a Client or a Session.
type batcher interface {
	GetMany(context.Context, string, [][]byte, client.ReadOptions) ([]client.Result, error)
	PutMany(context.Context, string, []client.Write, client.WriteOptions) error
}

// clientBatch runs steps that are all gets or all sets.
func clientBatch(ctx context.Context, r *request, c batcher, o client.ReadOptions) []reply {
	replies := r.fail(nil)
	if r.steps[0].verb == get {
		results, _ := c.GetMany(ctx, r.bucket, r.keys(), o) // the results have the errors
		for i, result := range results {
			replies[i] = newReply(string(result.Value), result.Err)
		}
		return replies
	}
	var writes []client.Write
	for _, s := range r.steps {
		writes = append(writes, client.Write{Key: []byte(s.key), Value: []byte(s.arg)})
	}
	err := c.PutMany(ctx, r.bucket, writes, client.WriteOptions{})
	batch, ok := errors.AsType[*client.BatchError](err)
	if !ok {
		return r.fail(err)
	}
	for i, err := range batch.Errs {
		replies[i].err = err
	}
	return replies
}

func nodeBatch(ctx context.Context, r *request) []reply {
	replies := r.fail(nil)
	if r.steps[0].verb == get {
		r.Node.KV().GetAll(ctx, r.bucket, r.keys(), kv.Options{}, func(i int, obj kv.Object, err error) {
			replies[i] = newReply(string(obj.Value), err)
		})
		return replies
	}
	var pairs []kv.Pair
	for _, s := range r.steps {
		pairs = append(pairs, kv.Pair{Key: []byte(s.key), Value: []byte(s.arg)})
	}
	r.Node.KV().PutAll(ctx, r.bucket, pairs, kv.Options{}, func(i int, err error) { replies[i].err = err })
	return replies
}

func (r *request) keys() (keys [][]byte) {
	for _, s := range r.steps {
		keys = append(keys, []byte(s.key))
	}
	return keys
}

// transact runs the steps as reads and writes of an optimistic transaction.
func transact(ctx context.Context, r *request, run func(context.Context, func(*kv.Tx) error) error) []reply {
	replies := r.fail(nil)
	err := run(ctx, func(tx *kv.Tx) error {
		for i, s := range r.steps {
			var value []byte
			if s.verb != set {
				value, _ = tx.Get(r.bucket, []byte(s.key)) // Transact reports a failed read
			}
			next, result := s.apply(string(value))
			replies[i].value = result
			switch s.verb {
			case get:
			case take:
				tx.Delete(r.bucket, []byte(s.key))
			default:
				tx.Put(r.bucket, []byte(s.key), []byte(next))
			}
		}
		return nil
	})
	if err != nil {
		return r.fail(err)
	}
	return replies
}

// listing is the items of a bucket by key.
type listing map[string]listed

type listed struct {
	value     string
	partition ring.Partition
}

var errIncomplete = wire.Errorf(wire.Unavailable, "the listing is incomplete")

func (l listing) add(p ring.Partition, key, value []byte) error {
	if _, ok := l[string(key)]; ok {
		value = []byte("listed twice") // which nobody has written
	}
	l[string(key)] = listed{string(value), p}
	return nil
}

// answer takes the listing as a read of each key. What it has of a missing partition may be old.
func (l listing) answer(r *request, complete bool, missing []ring.Partition) []reply {
	replies := r.fail(errIncomplete)
	for i, s := range r.steps {
		if item, ok := l[s.key]; complete || ok && !slices.Contains(missing, item.partition) {
			replies[i] = reply{value: item.value}
		}
	}
	return replies
}

func clientListing(ctx context.Context, r *request) []reply {
	l := listing{}
	cover, err := r.client.Values(ctx, r.bucket, client.CoverOptions{}, func(it *client.Item) error { return l.add(it.Partition, it.Key, it.Value) })
	if err != nil || cover.Reduced {
		return r.fail(cmp.Or(err, error(errIncomplete)))
	}
	return l.answer(r, cover.Complete, cover.Missing)
}

func nodeListing(ctx context.Context, r *request) []reply {
	l := listing{}
	cover, err := r.Node.KV().Values(ctx, r.bucket, kv.Options{}, func(e *kv.Entry) error { return l.add(e.Partition, e.Key, e.Value) })
	if err != nil {
		return r.fail(err)
	}
	return l.answer(r, cover.Complete, cover.Missing)
}

// clientSiblings keeps a set in a key with siblings: a reader takes their union, and a writer replaces them by it.
func clientSiblings(ctx context.Context, r *request, s step) (string, error) {
	obj, err := r.client.Get(ctx, r.bucket, []byte(s.key), client.ReadOptions{})
	words := union(obj.Value, []byte(s.arg))
	for _, sibling := range obj.Siblings {
		words = union(words, sibling.Value)
	}
	if s.verb == get || newReply("", err).err != nil {
		return string(words), err
	}
	return "", r.client.Put(ctx, r.bucket, []byte(s.key), words, client.WriteOptions{Context: obj.Context})
}

func nodeSiblings(ctx context.Context, r *request, s step) (string, error) {
	obj, err := r.Node.KV().Get(ctx, r.bucket, []byte(s.key), kv.Options{})
	words := union(obj.Value, []byte(s.arg))
	for _, sibling := range obj.Siblings {
		words = union(words, sibling.Value)
	}
	if s.verb == get || newReply("", err).err != nil {
		return string(words), err
	}
	return "", r.Node.KV().Put(ctx, r.bucket, []byte(s.key), words, kv.Options{Context: obj.Context})
}

func clientService(ctx context.Context, r *request, s step) (string, error) {
	call := r.client.Command
	if s.verb == get {
		call = r.client.Query
	}
	answer, err := call(ctx, r.service, client.Call{Key: []byte(s.key), Body: []byte(s.arg)})
	return string(answer), err
}

func nodeService(ctx context.Context, r *request, s step) (string, error) {
	call := r.Node.Command
	if s.verb == get {
		call = r.Node.Query
	}
	answer, err := call(ctx, r.service, wire.Call{Key: []byte(s.key), Body: []byte(s.arg)})
	return string(answer), err
}

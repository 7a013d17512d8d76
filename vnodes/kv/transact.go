package kv

import (
	"context"
	"log/slog"

	"github.com/ringcore/ringcore/internal/kvcall"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/internal/caller"
	"github.com/ringcore/ringcore/vnodes/kv/txn"
)

// Tx reads and writes keys within [KV.Transact], with the methods Get, Put, PutTTL and Delete.
type Tx = txn.Tx

// Transact runs fn as a strictly serializable transaction on any keys of exact buckets. If fn returns
// nil, all its writes take effect at once. Otherwise none does, and Transact returns fn's error.
//
// If a key that fn has read changes before the commit, fn runs again, so it should have no side effects.
// Retries end with ctx, or after 5 s if ctx has no deadline.
func (k *KV) Transact(ctx context.Context, fn func(tx *Tx) error) error {
	var o Options
	ctx, cancel := o.bound(ctx, caller.DefaultTimeout)
	defer cancel()
	return k.call.Coordinator(o.request()).Transact(ctx, fn)
}

// Increment atomically adds by to the decimal number under a key of an exact bucket, and returns the sum.
// A missing key counts as 0. o.Expires applies only if the key has no expiry yet.
func (k *KV) Increment(ctx context.Context, bucket string, key []byte, by int64, o Options) (int64, error) {
	if err := codec.CheckKey(bucket, key); err != nil {
		return 0, err
	}
	replies, err := k.call.Run(ctx, codec.Part{Bucket: bucket, Key: key, Program: txn.Increment(key, by, o.Expires)}, o.request())
	if err != nil {
		return 0, err
	}
	return replies[0].Int, nil
}

// Resolve ends abandoned transactions until ctx ends; each node runs it once. local returns the values
// that the node's replicas hold under codec.LockTableKey.
func Resolve(ctx context.Context, k *KV, local func() [][]byte, log *slog.Logger) {
	locks := func() []codec.Lock { return parseLockTables(local()) }
	resolver := txn.Resolver{Coordinator: k.call.Coordinator(kvcall.Options{}), Locks: locks, Log: log}
	resolver.Run(ctx)
}

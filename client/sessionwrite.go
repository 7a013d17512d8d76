package client

import (
	"cmp"
	"context"
	"errors"

	"github.com/ringcore/ringcore/internal/kv/kvcall"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Put is like [Client.Put], but waits for at least a majority.
func (s *Session) Put(ctx context.Context, bucket string, key, value []byte, o WriteOptions) error {
	s.strengthen(&o)
	if o.cond() != 0 {
		err := s.client.Put(ctx, bucket, key, value, o)
		if err == nil {
			s.wrote(ring.HashKey(bucket, key), 0)
		}
		return err
	}
	if err := kvcall.CheckPut(bucket, key, value); err != nil {
		return err
	}
	return s.write(ctx, bucket, key, new(o.put(value)), &o)
}

// Delete is like [Client.Delete], but reads as [Session.Get] does and waits for at least a majority.
func (s *Session) Delete(ctx context.Context, bucket string, key []byte, o WriteOptions) (Object, error) {
	if s.client.view.Load().ring.N == 1 {
		return s.client.Delete(ctx, bucket, key, o)
	}
	s.strengthen(&o)
	if o.IfUnchanged || s.client.view.Load().exact(bucket) {
		old, err := s.client.Delete(ctx, bucket, key, o)
		if err == nil || errors.Is(err, ErrNotFound) {
			s.wrote(ring.HashKey(bucket, key), 0)
		}
		return old, err
	}
	ctx, cancel := s.client.bound(ctx, o.Timeout)
	defer cancel()
	old, err := s.Get(ctx, bucket, key, ReadOptions{Sloppy: o.Sloppy, Strict: o.Strict, Timeout: o.Timeout})
	if err != nil {
		return Object{}, err
	}
	return old, s.write(ctx, bucket, key, &codec.Command{Op: codec.OpDelete, Context: cmp.Or(o.Context, old.Context).seen}, &o)
}

// PutMany is like [Client.PutMany], but each write waits for at least a majority.
func (s *Session) PutMany(ctx context.Context, bucket string, writes []Write, o WriteOptions) error {
	s.strengthen(&o)
	failed := failures{n: len(writes)}
	s.client.writeMany(ctx, bucket, writes, &o, func(i int, id uint64, err error) {
		failed.add(i, err)
		if err == nil {
			s.wrote(ring.HashKey(bucket, writes[i].Key), id)
		}
	})
	return failed.asError()
}

// write makes a blind write, and remembers it.
func (s *Session) write(ctx context.Context, bucket string, key []byte, cmd *codec.Command, o *WriteOptions) error {
	r := writeRequest(bucket, key, kvcall.Encode(cmd), o)
	_, err := s.client.do(ctx, &r, o.Timeout)
	if err == nil {
		s.wrote(ring.HashKey(bucket, key), r.call.ID)
	}
	return err
}

// strengthen has a write wait for a majority of the replicas, fallbacks not counted.
func (s *Session) strengthen(o *WriteOptions) {
	if n := s.client.view.Load().ring.N; n > 1 {
		o.PW = majorityAtLeast(o.PW, n)
	}
}

package kv

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/internal/kv/kvcall"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

const (
	// decodedWeight is how many bytes it takes to decode one byte of a hash or of an export, if all its parts are short.
	decodedWeight = 16
	// decodePatience is how long a request waits for those. An import holds its own until it is stored.
	decodePatience = 10 * time.Second
)

// reserveFor reserves the memory to decode a hash, or the lines of an export.
func reserveFor(ctx context.Context, encoded []byte) (memory.Reserved, error) {
	return memory.ReserveUpTo(ctx, decodedWeight*len(encoded), decodePatience)
}

// longObject decodes the long reply to a get. A hash grows by that, and ctx's account is charged for its JSON.
func longObject(ctx context.Context, reply []byte) (Object, error) {
	result, err := codec.ParseResult(reply)
	if err != nil {
		return Object{}, err
	}
	if newest, _ := result.Newest(); !newest.Hash {
		return object(kvcall.ObjectOf(&result))
	}
	reserved, err := reserveFor(ctx, reply)
	if err != nil {
		return Object{}, err
	}
	defer reserved.Release()
	obj, err := object(kvcall.ObjectOf(&result))
	if err == nil {
		err = memory.AccountOf(ctx).Grow(len(obj.Value))
	}
	if err != nil {
		return Object{}, err
	}
	return obj, nil
}

package scan

import (
	"bytes"
	"context"
	"time"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
)

// Slice reads some records in a single time slice of the pacer. While requests arrive, it then rests as long as that took.
type Slice struct {
	Pacer  *env.Pacer
	From   []byte       // the first key
	Take   Visit        // ends the slice by reporting false; it must not wait
	Finish func() error // if not nil, runs after the last Take, as part of the slice
}

// Run returns the From of the next slice, nil if all records have been read, and how long the work took. If ctx ends
// before it has the lock, it reads nothing and returns the context's error.
func (s Slice) Run(ctx context.Context, records Records) (next []byte, took time.Duration, err error) {
	began, ok := s.Pacer.Begin(ctx)
	if !ok {
		return nil, 0, ctx.Err()
	}
	err = records.Ascend(s.From, func(key []byte, r vnodes.Record) bool {
		more := s.Take(key, r)
		if !more {
			next = append(bytes.Clone(key), 0)
		}
		return more
	})
	if err == nil && s.Finish != nil {
		err = s.Finish()
	}
	took = time.Since(began)
	s.Pacer.End(ctx, took)
	return next, took, err
}

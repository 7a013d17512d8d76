package base

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/ringcore/ringcore/internal/system"
)

// Limits of a request that streams one partition.
const (
	partTries   = 5
	partSilence = time.Minute
)

// Retry runs fn again when it fails, for a while: a node may have died, or the partition be moving.
func Retry(ctx context.Context, fn func() error) error {
	for tries := 1; ; tries++ {
		err := fn()
		f, refused := errors.AsType[*Failure](err)
		if err == nil || ctx.Err() != nil || tries == partTries || refused && (f.Code == ExitRefused || f.Code == ExitUsage) {
			return err
		}
		system.Sleep(ctx, time.Duration(tries)*150*time.Millisecond)
	}
}

// Follow sends r and lets read have the body as it arrives, for as long as it takes: it
// ends only when nothing comes for long. r may be sent twice.
func (c *APIClient) Follow(ctx context.Context, r Request, read func(io.Reader) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	patience := max(c.Timeout, partSilence)
	silent := time.AfterFunc(patience, func() { cancel(fmt.Errorf("the node has sent nothing for %s", patience)) })
	defer silent.Stop()
	res, err := c.Send(ctx, r)
	if err == nil {
		defer res.Body.Close()
		err = read(ReaderFunc(func(b []byte) (int, error) {
			n, err := res.Body.Read(b)
			silent.Reset(patience)
			return n, err
		}))
	}
	if cause := context.Cause(ctx); err != nil && cause != nil {
		return cause
	}
	return err
}

// ReaderFunc is a function that reads.
type ReaderFunc func([]byte) (int, error)

func (f ReaderFunc) Read(b []byte) (int, error) { return f(b) }

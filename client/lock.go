package client

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
)

// abandonWait is how long a failed TryLock waits for the release of its lock.
const abandonWait = 500 * time.Millisecond

var (
	errLockHeld = wire.Errorf(wire.Unmet, "the lock is held")
	errLockLost = wire.Errorf(wire.Unmet, "the lock has expired or was released")
)

// Lock is a distributed lock, held as a lease on a key of an exact (strongly consistent) bucket. The lock expires when
// its time to live passes without a Refresh. A process that stalls may keep working without noticing that its lock has
// expired; use [Lock.Fence] to guard against that. A Lock is safe for concurrent use.
type Lock struct {
	client *Client
	bucket string
	key    []byte
	token  []byte // the key's value while this Lock holds it
	ttl    time.Duration
	fence  uint64
}

// Lock acquires the lock on key for ttl. It waits until the lock is free or ctx ends. Waiters poll, and
// are served in no particular order.
func (c *Client) Lock(ctx context.Context, bucket string, key []byte, ttl time.Duration) (*Lock, error) {
	for round := 0; ; round++ {
		l, err := c.TryLock(ctx, bucket, key, ttl)
		if !errors.Is(err, ErrUnmet) {
			return l, err
		}
		if !system.Sleep(ctx, backoffDelay(round)) {
			return nil, fmt.Errorf("%w: %w", err, ctx.Err())
		}
	}
}

// TryLock is like [Client.Lock], but returns ErrUnmet if the lock is held.
//
// Lock and TryLock may fail without knowing whether they have acquired the lock, as when ctx ends before the reply
// arrives. They then release the lock themselves, so you have nothing to clean up after an error. They wait up to half
// a second for that release, and after that it continues in the background. Only if the cluster cannot be reached, or
// the Client is closed first, does the key stay locked until ttl has passed.
func (c *Client) TryLock(ctx context.Context, bucket string, key []byte, ttl time.Duration) (*Lock, error) {
	l := &Lock{client: c, bucket: bucket, key: bytes.Clone(key), token: []byte(rand.Text()), ttl: ttl}
	wrote := false
	err := c.Transact(ctx, func(tx *Tx) error {
		_, err := tx.Get(bucket, key)
		wrote = errors.Is(err, ErrNotFound)
		if !wrote {
			return errLockHeld // Transact reports a failed read
		}
		l.put(tx)
		return nil
	})
	if err == nil {
		err = l.readFence(ctx)
	} else if !wrote || ctx.Err() == nil && !errors.Is(err, ErrMaybe) && !errors.Is(err, ErrQuorum) && !errors.Is(err, ErrDeadline) {
		return nil, err
	}
	if err != nil {
		l.abandon(ctx)
		return nil, err
	}
	return l, nil
}

// readFence sets the fencing number of a lock that has just been written.
func (l *Lock) readFence(ctx context.Context) error {
	obj, err := l.client.Get(ctx, l.bucket, l.key, ReadOptions{R: Majority})
	if err != nil && !errors.Is(err, ErrNotFound) {
		return err
	}
	if !bytes.Equal(obj.Value, l.token) {
		return errLockLost
	}
	l.fence = obj.Context.seen.Base.Time // the stamps of a partition rise strictly
	return nil
}

// abandon releases a lock that its caller does not get. The write that takes it may still be on its way. That
// write requires the version of the key that it has read, so a free key is given a new one.
func (l *Lock) abandon(ctx context.Context) {
	released, done := context.WithTimeout(context.Background(), l.client.trips.Wait(abandonWait, roundtrip.Stream))
	defer done()
	started := l.client.goroutines.Go(func() {
		defer done()
		err := l.client.Transact(context.WithoutCancel(ctx), func(tx *Tx) error {
			value, err := tx.Get(l.bucket, l.key)
			if err != nil {
				l.put(tx)
			}
			if err != nil || bytes.Equal(value, l.token) {
				tx.Delete(l.bucket, l.key)
			}
			return nil
		})
		if err != nil {
			l.client.log.Warn("abandoned lock not released: it may be held until it expires", "bucket", l.bucket, "err", err)
		}
	})
	if started {
		<-released.Done()
	}
}

// Fence returns the fencing number, which is greater than that of every earlier holder of the key. Pass it to the
// resource that the lock protects, and make that resource reject numbers below the highest it has seen.
func (l *Lock) Fence() uint64 { return l.fence }

// Refresh restarts the time to live. It returns ErrUnmet if the lock was lost.
func (l *Lock) Refresh(ctx context.Context) error { return l.ifHeld(ctx, l.put) }

// Unlock releases the lock. If the lock has already expired or been released, Unlock returns ErrUnmet and changes
// nothing, even if someone else holds the lock now.
func (l *Lock) Unlock(ctx context.Context) error {
	return l.ifHeld(ctx, func(tx *Tx) { tx.Delete(l.bucket, l.key) })
}

func (l *Lock) put(tx *Tx) { tx.PutTTL(l.bucket, l.key, l.token, l.ttl) }

func (l *Lock) ifHeld(ctx context.Context, write func(*Tx)) error {
	return l.client.Transact(ctx, func(tx *Tx) error {
		if value, _ := tx.Get(l.bucket, l.key); !bytes.Equal(value, l.token) { // Transact reports a failed read
			return errLockLost
		}
		write(tx)
		return nil
	})
}

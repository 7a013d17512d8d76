package calls

import (
	"math"
	"time"

	"github.com/ringcore/ringcore/internal/services/taskcall"
)

// InterruptedText is the Error of a task whose last try was interrupted.
const InterruptedText = "a try was interrupted, because its node stopped or was lost"

// Claim is what the record of a task says about its tries. It is stored only if it is not zero, which it is for a short
// task that meets no failure.
type Claim struct {
	Token       uint64 // of the only try that counts; 0 if no try has claimed the task
	Interrupted uint8  // tries
}

// Admits reports whether the try with that token still counts.
func (c Claim) Admits(token uint64) bool { return c.Token == 0 || c.Token == token }

// OnWorker reports whether a worker has the try that counts, or is about to get it.
func (c Claim) OnWorker() bool { return c.Token&taskcall.WorkerBit != 0 }

// WasInterrupted reports whether a try of the task has ended without an outcome of its own.
func (c *Call) WasInterrupted() bool { return c.Claim.Interrupted > 0 || c.Error == InterruptedText }

// NoteInterruption counts a try that has ended without an outcome of its own.
func (c *Call) NoteInterruption() {
	c.Claim.Interrupted = min(c.Claim.Interrupted, math.MaxUint8-1) + 1
	c.Error = InterruptedText
}

// Admits reports whether the try with that token still counts for the task under key.
func (store Store) Admits(key []byte, token uint64) bool {
	value, there := store.Tx.Get(key)
	return there && ClaimOf(value).Admits(token)
}

// Claim makes the try with that token the only one that counts for the task under key, which must exist. An earlier
// claim counts as interrupted. The record keeps its key, by which a node knows a task that has ended its process.
func (store Store) Claim(key []byte, token uint64) (Call, error) {
	return store.ClaimWithin(key, token, 0, 0)
}

// ClaimWithin is Claim for a try on a worker. Later leaders must obey its WorkerTimeout, whatever their release declares, and
// renew its permit.
func (store Store) ClaimWithin(key []byte, token uint64, workerTimeout time.Duration, permit uint64) (Call, error) {
	before, _ := store.Tx.Get(key)
	c, err := Parse(key, before)
	if err != nil || c.Claim.Token == token {
		return c, err
	}
	if c.Claim.Token != 0 {
		c.NoteInterruption()
	}
	c.Claim.Token = token
	c.Last = LastCommand{}
	c.WorkerTimeout = workerTimeout
	c.Permit = permit
	store.forgetLostTry(&c)
	c.LostTry = 0
	return c, store.rewrite(key, before, &c)
}

// rewrite replaces the value before, which is under key, by that of c.
func (store Store) rewrite(key, before []byte, c *Call) error {
	value := c.Value()
	store.change(func(s *state) { s.Bytes += int64(len(value) - len(before)) })
	store.Tx.Put(key, value)
	return store.Tx.Err()
}

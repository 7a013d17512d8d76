package tasks

import (
	"math"

	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

// Expire ends the time of the task under key, whose expiry has fallen due. That is a cancel with another reason: a running try
// is fenced, and its success still counts.
func Expire(store calls.Store, leader calls.Leader, key []byte) error {
	store.Limit = calls.Unlimited // as in Cancel
	store.Freed = nil
	c, there, err := store.Take(key)
	if !there || err != nil { // an older release has moved or ended it
		return err
	}
	if c.Claim.Token != 0 { // so a task with AtMostOnce reports that it may have run
		c.Claim.Interrupted = min(c.Claim.Interrupted, math.MaxUint8-1) + 1
	}
	leader.Charge(ClaimSize(&c)) // the expiry is small, so the step has made no room for the task
	return putCanceled(store, &c, true)
}

// Renew gives a parked task its Within anew, for an operator's retry. It changes no other call.
func Renew(store calls.Store, c *calls.Call) {
	if _, has := c.Deadline(); !has {
		return
	}
	h, task := header.Parse(c.Body, header.OfTask)
	if h.Envelope.Expired {
		h.Envelope.Canceled = false
		h.Envelope.Expired = false
	}
	options := c.Options()
	options.Deadline = store.Tx.Now().Add(options.Within)
	h.Options = options.Encode()
	c.Body = h.Wrap(task)
}

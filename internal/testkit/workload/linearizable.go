package workload

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/client/history"
)

// registerBurst reads, writes and reads again, mostly through three different nodes.
func registerBurst(c *caller) {
	key := c.key()
	s := step{verb: pick(c.Rand, set, set, swap, take), key: key}
	if s.verb == swap {
		s.old = c.readAll().replies[0].value
	}
	if s.verb != take {
		s.arg = c.fresh()
	}
	c.readBack(c.call(plainDoors, s))
}

func counterBurst(c *caller) {
	key := c.key()
	if c.IntN(4) == 0 {
		c.readBack(c.call([]*door{respPipeline}, c.each(add, []string{key, key})...)) // the node sends them as one
	} else {
		c.readBack(c.call([]*door{goClient, embedded, respPipeline, respScript}, c.each(add, []string{key})...))
	}
}

func exactServiceBurst(c *caller) {
	c.readBack(c.call(serviceDoors, c.each(add, c.object.keys)...))
}

// listBurst runs a transaction and reads its result, or reads key by key, which may fall into another's commit.
func listBurst(c *caller) {
	if c.IntN(3) == 0 {
		for _, i := range c.Perm(len(c.object.keys)) {
			c.call(plainDoors, step{verb: get, key: c.object.keys[i]})
		}
		return
	}
	var steps []step
	for range 2 + c.IntN(3) {
		if c.IntN(3) == 0 {
			steps = append(steps, step{verb: get, key: c.key()})
		} else {
			steps = append(steps, step{verb: concat, key: c.key(), arg: "," + c.fresh()})
		}
	}
	if c.IntN(10) == 0 {
		c.call([]*door{respMSET}, c.each(set, c.object.keys)...)
	} else {
		c.call(c.transactionDoors(), steps...)
	}
	c.readAll()
}

// transactionDoors returns the doors that can run any steps on the object atomically.
func (c *caller) transactionDoors() []*door {
	if !c.object.tagged || !c.load.tags {
		return atomicDoors
	}
	return append([]*door{respScript}, atomicDoors...)
}

// maxLinearKeys is the most keys of an object that checkLinearizable takes.
const maxLinearKeys = 4

// atom is steps that take effect together.
type atom struct {
	call    *Call
	steps   []step
	replies []reply // nil if the outcome is unknown
}

// checkLinearizable checks that the calls fit one order that respects real time. For transactions that is strict
// serializability. A write that is said to have failed is left out, so any effect of it is a violation. One of
// unknown outcome never returns, so it may take effect at any later time, or after all others.
func checkLinearizable(o *object) error {
	var ops []porcupine.Operation
	for _, c := range o.calls {
		size := 1
		if c.door.atomic {
			size = len(c.steps)
		}
		for i := 0; i < len(c.steps); i += size {
			part := Call{steps: c.steps[i : i+size], replies: c.replies[i : i+size]}
			switch (reply{err: part.Err()}).outcome() {
			case history.OK:
				ops = append(ops, porcupine.Operation{Input: atom{c, part.steps, part.replies}, Call: int64(c.Began), Return: int64(c.Ended)})
			case history.Maybe:
				if part.Writes() {
					ops = append(ops, porcupine.Operation{Input: atom{c, part.steps, nil}, Call: int64(c.Began), Return: math.MaxInt64})
				}
			}
		}
	}
	model := porcupine.Model{
		Init: func() any { return [maxLinearKeys]string{} },
		Step: func(state, input, _ any) (bool, any) {
			values := state.([maxLinearKeys]string)
			a := input.(atom)
			for i, s := range a.steps {
				k := slices.Index(o.keys, s.key)
				next, result := s.apply(values[k])
				if a.replies != nil && a.replies[i].value != result {
					return false, nil
				}
				values[k] = next
			}
			return true, values
		},
	}
	if porcupine.CheckOperations(model, ops) {
		return nil
	}
	_, info := porcupine.CheckOperationsVerbose(model, ops, 0)
	longest := slices.MaxFunc(append(info.PartialLinearizations()[0], nil), func(a, b []int) int { return len(a) - len(b) })
	first := porcupine.Operation{Return: math.MaxInt64}
	for i, op := range ops {
		if !slices.Contains(longest, i) && op.Return <= first.Return {
			first = op
		}
	}
	return fmt.Errorf("not linearizable: no order explains %v", first.Input.(atom).call)
}

const (
	lockTTL = 8 * time.Second

	// lockCertain is how long after asking for a lock its holder may count on it. The rest is for steps of the
	// cluster's time.
	lockCertain = lockTTL / 2
)

// lockBurst tries to take the lock, holds it for up to half a second, and releases it.
func lockBurst(c *caller) {
	var held *client.Lock
	doors := []*door{{name: "Go client", run: stepwise(func(ctx context.Context, r *request, s step) (_ string, err error) {
		if s.verb == unlock {
			return conditional(held.Unlock(ctx))
		}
		switch held, err = r.client.TryLock(ctx, r.bucket, []byte(s.key), lockTTL); {
		case err == nil:
			return strconv.FormatUint(held.Fence(), 10), nil
		case errors.Is(err, client.ErrUnmet):
			return "", nil
		}
		return "", err
	})}}
	if fence := c.call(doors, step{verb: lock, key: c.key()}).replies[0].value; fence != "" {
		time.Sleep(time.Duration(c.Int64N(int64(500 * time.Millisecond))))
		c.call(doors, step{verb: unlock, key: c.key(), arg: fence})
	}
}

// checkLocks checks that holders do not overlap, that their fencing numbers rise, and that none loses the lock early.
func checkLocks(o *object) error {
	type hold struct {
		*Call
		fence string
		until time.Duration
	}
	var holds []hold
	for _, c := range o.calls {
		s := c.steps[0]
		r := c.replies[0]
		if s.verb == lock && r.err == nil && r.value != "" {
			holds = append(holds, hold{c, r.value, c.Began + lockCertain})
		}
		for i, h := range holds {
			if s.verb != unlock || s.arg != h.fence {
				continue
			}
			if r == (reply{}) && c.Ended < h.until {
				return fmt.Errorf("a lock was lost before its time:\n\t%v\n\t%v", h.Call, c)
			}
			holds[i].until = min(h.until, c.Began)
		}
	}
	for i, b := range holds {
		for _, a := range holds[:i] {
			if max(a.Ended, b.Ended) < min(a.until, b.until) {
				return fmt.Errorf("two hold the lock at once:\n\t%v\n\t%v", a.Call, b.Call)
			}
			if a.fence == b.fence || a.Ended < b.Began && number(a.fence) > number(b.fence) {
				return fmt.Errorf("the fencing number does not rise:\n\t%v\n\t%v", a.Call, b.Call)
			}
		}
	}
	return nil
}

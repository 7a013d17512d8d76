package workload

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/client/history"
)

// regularBurst writes one key or all, and reads them back.
func regularBurst(c *caller) {
	key := c.key()
	switch c.IntN(5) {
	case 0:
		c.call(batchDoors, c.each(set, c.object.keys)...)
		c.readAll()
		return
	case 1:
		c.call(plainDoors, step{verb: take, key: key})
	default:
		c.call(plainDoors, step{verb: set, key: key, arg: c.fresh()})
	}
	c.call(plainDoors, step{verb: get, key: key})
}

// listingBurst writes some keys and deletes one. Listings are dear, so only some bursts end with one.
func listingBurst(c *caller) {
	from := c.IntN(len(c.object.keys) - 2)
	c.call(batchDoors, c.each(set, c.object.keys[from:from+3])...)
	c.call(plainDoors, step{verb: take, key: c.key()})
	if c.IntN(4) == 0 {
		c.readAll()
	}
}

// writeAllBurst writes all keys at once, and reads them back. A quorum bucket refuses Transact, and runs MSET key by key.
func writeAllBurst(c *caller) {
	c.call([]*door{respMSET, respMSET, goTransact, embeddedTransact}, c.each(set, c.object.keys)...)
	c.readAll()
}

// checkRegular checks that each key is a regular register; see package history.
func checkRegular(o *object) error {
	var ops []history.Op
	for n, c := range o.calls {
		for i, s := range c.steps {
			r := c.replies[i]
			op := history.Op{Client: n, Key: s.key, Outcome: r.outcome(), Start: c.Began, End: c.Ended}
			switch {
			case s.verb == set:
				op.Kind = history.Put
				op.Value = history.Value(number(s.arg))
			case s.verb == take && r != reply{}:
				op.Kind = history.Delete
			default: // also a delete that found nothing, and so wrote nothing
				op.Kind = history.Get
				op.Value = history.Value(number(r.value))
			}
			ops = append(ops, op)
		}
	}
	violations := history.Check(ops).Violations
	if len(violations) == 0 {
		return nil
	}
	v := violations[0]
	text := fmt.Sprintf("a read of %s is wrong (%s):", v.Key, v.Fault)
	for _, op := range slices.Concat(failedWritesOf(v, ops), v.Ops) {
		if op.End > 0 { // else it is the key's initial state
			text += fmt.Sprint("\n\t", o.calls[op.Client])
		}
	}
	return errors.New(text)
}

// failedWritesOf returns the writes that are said to have failed, and whose value a read of the violation has returned.
func failedWritesOf(v history.Violation, ops []history.Op) (writes []history.Op) {
	for _, op := range ops {
		returnsIt := func(read history.Op) bool { return read.Kind == history.Get && read.Value == op.Value }
		if op.Kind == history.Put && op.Outcome == history.Failed && slices.ContainsFunc(v.Ops, returnsIt) {
			writes = append(writes, op)
		}
	}
	return writes
}

// checkWhole is checkRegular, and checks that a Transact of unknown outcome has left all its writes or none.
// It was the object's last write, and the last call is a read after all locks have gone.
func checkWhole(o *object) error {
	last := o.calls[len(o.calls)-1]
	for _, c := range o.calls {
		if !c.uncertain() || c.door == respMSET {
			continue
		}
		written := 0
		for i, s := range c.steps {
			if last.replies[i].value == s.arg {
				written++
			}
		}
		if written != 0 && written != len(c.steps) {
			return fmt.Errorf("a part of a transaction is left:\n\t%v\n\t%v", c, last)
		}
	}
	return checkRegular(o)
}

// setBurst adds a word to a set, and reads the set.
func setBurst(c *caller) {
	c.call(c.workload.readers, c.each(insert, c.object.keys)...)
	c.readAll()
}

// checkSet checks that each read of a set has the words that were acknowledged before it began, none twice, and
// no others than those that may have been added.
func checkSet(o *object) error {
	for _, read := range o.calls {
		if read.Writes() || read.Err() != nil {
			continue
		}
		words := strings.Fields(read.replies[0].value)
		for _, c := range o.calls {
			i := slices.IndexFunc(words, func(w string) bool { return strings.HasPrefix(w+"@", c.steps[0].arg+"@") })
			switch outcome := c.replies[0].outcome(); {
			case !c.Writes():
			case i < 0 && outcome == history.OK && c.Ended < read.Began:
				return fmt.Errorf("a read lacks an acknowledged write:\n\t%v\n\t%v", c, read)
			case i >= 0 && outcome != history.Failed && c.Began <= read.Ended:
				words = slices.Delete(words, i, i+1)
			}
		}
		if len(words) > 0 {
			return fmt.Errorf("the write of %s has run twice, or is said to have failed: %v", words[0], read)
		}
	}
	return nil
}

// Two Sessions that read with R = 1. One makes all writes.
var (
	writingSession = sessionDoor("the writing Session", 0)
	readingSession = sessionDoor("the reading Session", 1)
)

func sessionDoor(name string, i int) *door {
	one := client.ReadOptions{R: client.One}
	single := stepwise(func(ctx context.Context, r *request, s step) (string, error) {
		session := r.load.sessions[i]
		key := []byte(s.key)
		switch s.verb {
		case set:
			return "", session.Put(ctx, r.bucket, key, []byte(s.arg), client.WriteOptions{W: client.One})
		case take:
			obj, err := session.Delete(ctx, r.bucket, key, client.WriteOptions{})
			return string(obj.Value), err
		}
		obj, err := session.Get(ctx, r.bucket, key, one)
		return string(obj.Value), err
	})
	return &door{name: name, run: func(ctx context.Context, r *request) []reply {
		if len(r.steps) > 1 {
			return clientBatch(ctx, r, r.load.sessions[i], one)
		}
		return single(ctx, r)
	}}
}

func sessionBurst(c *caller) {
	keys := pick(c.Rand, c.object.keys, []string{c.key()})
	if c.IntN(5) == 0 {
		c.call([]*door{writingSession}, step{verb: take, key: keys[0]})
	} else {
		c.call([]*door{writingSession}, c.each(set, keys)...)
	}
	for range 2 {
		c.call([]*door{writingSession, readingSession}, c.each(get, keys)...)
	}
}

// checkSessions checks that no Session reads a version older than one it has seen, and that only the reading
// Session misses acknowledged writes. The calls do not overlap.
func checkSessions(o *object) error {
	for _, key := range o.keys {
		versions := []string{""}
		acknowledged := 0
		seen := map[*door]int{}
		for _, c := range o.calls {
			i := slices.IndexFunc(c.steps, func(s step) bool { return s.key == key })
			if i < 0 || c.replies[i].outcome() == history.Failed {
				continue
			}
			s := c.steps[i]
			r := c.replies[i]
			if s.verb != set && r.err == nil {
				oldest := seen[c.door]
				if c.door != readingSession {
					oldest = max(oldest, acknowledged)
				}
				newer := slices.Index(versions[oldest:], r.value)
				if newer < 0 {
					return fmt.Errorf("%s must be one of %q: %v", key, versions[oldest:], c)
				}
				if c.door == readingSession || c.door == writingSession {
					seen[c.door] = oldest + newer
				}
			}
			if s.verb != get {
				versions = append(versions, s.arg)
				if r.err == nil {
					acknowledged = len(versions) - 1
				}
			}
		}
	}
	return nil
}

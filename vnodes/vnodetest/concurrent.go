package vnodetest

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// partners is how many commands each command is run concurrently with: itself, and the
// next ones of its partition.
const partners = 4

// records are the records of one partition on one replica, by key.
type records map[string]vnodes.Record

// with is a copy of r after the writes.
func (r records) with(writes []storage.Write) records {
	next := make(records, len(r))
	maps.Copy(next, r)
	for _, w := range writes {
		next[string(w.Key)] = w.Record
	}
	return next
}

// checkConcurrent finds lost updates. A Merge can be idempotent, commutative and
// associative and still lose them: the maximum of two counters does.
func checkConcurrent(s *suite) error {
	if _, merges := s.service.New(0).(vnodes.Merger); !merges || s.service.N == 1 {
		return nil
	}
	return s.withNode(0, all, func(_ *node, outcomes []outcome) error {
		var before [partitions]records
		for i := range s.in.Commands {
			p := partitionOf(&s.in.Commands[i])
			for _, j := range s.partnersOf(i) {
				if err := s.checkPair(before[p], i, j); err != nil {
					return fmt.Errorf("%s and %s, run concurrently on two replicas: %w",
						title("command", i, &s.in.Commands[i]), title("command", j, &s.in.Commands[j]), err)
				}
			}
			before[p] = before[p].with(outcomes[i].effect)
		}
		return nil
	})
}

func (s *suite) partnersOf(i int) (found []int) {
	commands := s.in.Commands
	exempt := func(i int) bool { return s.in.MayOverwrite != nil && s.in.MayOverwrite(commands[i]) }
	if exempt(i) {
		return nil
	}
	for j := i; j < len(commands) && len(found) < partners; j++ {
		if partitionOf(&commands[j]) == partitionOf(&commands[i]) && !exempt(j) {
			found = append(found, j)
		}
	}
	return found
}

// checkPair runs command i on one replica and j on another, both starting from base, and
// compares the merged result with the two serial orders.
//
// A result that equals neither is not wrong by itself: it may hold siblings. It is wrong
// if both orders agree, or if it shows no trace of one of the commands.
func (s *suite) checkPair(base records, i, j int) error {
	x, errX := s.runOn(1, base, i)
	y, errY := s.runOn(2, base, j)
	xy, errXY := s.runOn(2, x, j)
	yx, errYX := s.runOn(1, y, i)
	if err := errors.Join(errX, errY, errXY, errYX); err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(x)) {
		if x[key].Stamp == base[key].Stamp || y[key].Stamp == base[key].Stamp {
			continue // not written by both
		}
		merged := s.merging(recordKey{partitionOf(&s.in.Commands[i]), key}).merge(x[key], y[key])
		if sameContent(merged, xy[key]) || sameContent(merged, yx[key]) {
			continue
		}
		if sameContent(xy[key], yx[key]) || sameContent(merged, x[key]) || sameContent(merged, y[key]) {
			return fmt.Errorf("an update is lost: under %q they write %q and %q, which merge to %q, but one after the other they make %q; "+
				"keep each replica's share apart under Tx.Actor, or remove Merge and Blind, which makes the service exact; "+
				"if the loss is intended, say so with Inputs.MayOverwrite",
				key, brief(x[key].Value), brief(y[key].Value), brief(merged.Value), brief(xy[key].Value))
		}
	}
	return nil
}

// sameContent ignores stamps, and what tombstones carry.
func sameContent(a, b vnodes.Record) bool {
	return a.Flags == b.Flags && (a.Deleted() || bytes.Equal(a.Value, b.Value))
}

// runOn runs command i on a new replica that holds have, and returns what it holds then.
func (s *suite) runOn(number nodeNumber, have records, i int) (after records, err error) {
	c := s.in.Commands[i]
	err = s.withNode(number, func(int) bool { return false }, func(n *node, _ []outcome) error {
		for key, r := range have {
			if o := n.take(&c, []storage.Write{{Key: []byte(key), Record: r}}); o.code != wire.OK {
				return fmt.Errorf("a replica does not take the record %q: %s", key, &o)
			}
		}
		c.ID = uint64(len(s.in.Commands)) + uint64(number) // not a retry of any other command
		o := n.do(wire.OpCommand, c)
		after = have.with(o.effect)
		return acceptable(title("command", i, &c), &o)
	})
	return after, err
}

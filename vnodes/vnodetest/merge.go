package vnodetest

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// replicas is how many nodes run the commands, each on its own and some of them
// only, so that versions arise that have not seen each other.
const replicas = 3

// runs reports whether the replica runs command i: the first runs all of them, the
// others alternate.
func (n nodeNumber) runs(i int) bool { return n == 0 || i%(replicas-1) == int(n)-1 }

// recordKey names a record in the whole service.
type recordKey struct {
	partition ring.Partition
	key       string
}

// checkMerge merges the versions of each record, as they are on all replicas, with each
// other, and each with the one that replaced it.
func checkMerge(s *suite) error {
	if _, ok := s.service.New(0).(vnodes.Merger); !ok {
		return nil
	}
	found := make(map[recordKey][]vnodes.Record)
	var replaced []replacement
	for number := range nodeNumber(replicas) {
		err := s.withNode(number, number.runs, func(_ *node, outcomes []outcome) error {
			last := make(map[recordKey]vnodes.Record)
			for i := range outcomes {
				for _, w := range outcomes[i].effect {
					k := recordKey{partitionOf(&s.in.Commands[i]), string(w.Key)}
					if old, ok := last[k]; ok {
						replaced = append(replaced, replacement{k, i, old, w.Record})
					}
					last[k] = w.Record
					found[k] = append(found[k], w.Record)
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	if len(found) == 0 {
		return errors.New("no command has written a record, so that Merge cannot be checked")
	}
	for k, all := range found {
		if err := s.merging(k).check(spread(all)); err != nil {
			return fmt.Errorf("merge versions of %q in partition %d: %w", k.key, k.partition, err)
		}
	}
	for i := range replaced {
		if err := s.checkReplaced(&replaced[i]); err != nil {
			return fmt.Errorf("%s: %w", title("command", replaced[i].by, &s.in.Commands[replaced[i].by]), err)
		}
	}
	return nil
}

// replacement is a record that a command has put in the place of an older one.
type replacement struct {
	recordKey
	by        int // the command's number
	old, next vnodes.Record
}

// checkReplaced checks that the new record contains the old one: a replica that still
// has that must not change what the others make of both.
func (s *suite) checkReplaced(r *replacement) error {
	m := s.merging(r.recordKey)
	for _, merged := range []vnodes.Record{m.merge(r.old, r.next), m.merge(r.next, r.old)} {
		if err := equalRecords("the merge of a record with the one that a command has replaced it by", merged, "the latter", r.next); err != nil {
			return err
		}
	}
	return m.impure
}

func (s *suite) merging(k recordKey) *merging {
	return &merging{
		key: []byte(k.key), merger: s.service.New(k.partition).(vnodes.Merger), other: s.service.New(k.partition).(vnodes.Merger),
	}
}

// spread thins out versions, from the first to the last: all triples of them are merged.
func spread(all []vnodes.Record) []vnodes.Record {
	const most = 9
	if len(all) <= most {
		return all
	}
	picked := make([]vnodes.Record, most)
	for i := range picked {
		picked[i] = all[i*(len(all)-1)/(most-1)]
	}
	return picked
}

// merging merges versions of one record.
type merging struct {
	key    []byte
	merger vnodes.Merger
	other  vnodes.Merger // of another vnode
	impure error         // the first sign that a merge is no function of its arguments, or changes them
}

// sameAgain is how often each merge is done again: what depends on chance differs soon.
const sameAgain = 3

// merge is the merger's, on copies that nobody else has.
func (m *merging) merge(a, b vnodes.Record) vnodes.Record {
	x := cloneRecord(a)
	y := cloneRecord(b)
	key := bytes.Clone(m.key)
	merged := cloneRecord(m.merger.Merge(key, x, y))
	if !sameRecord(&x, &a) || !sameRecord(&y, &b) || !bytes.Equal(key, m.key) {
		m.impure = fmt.Errorf("the merge of %s and %s changes what it was given", show(&a), show(&b))
	}
	for range sameAgain {
		again := m.other.Merge(bytes.Clone(m.key), cloneRecord(a), cloneRecord(b))
		if m.impure == nil && !sameRecord(&again, &merged) {
			m.impure = fmt.Errorf("the merge of %s and %s is %s, then %s: it must depend on nothing else", show(&a), show(&b), show(&merged), show(&again))
		}
	}
	return merged
}

// check tries the laws on all versions.
func (m *merging) check(versions []vnodes.Record) error {
	for _, a := range versions { // first: else any law may seem broken
		for _, b := range versions {
			m.merge(a, b)
			if m.impure != nil {
				return m.impure
			}
		}
	}
	for _, a := range versions {
		if err := equalRecords("idempotent: a·a", m.merge(a, a), "a", a); err != nil {
			return fmt.Errorf("with a = %s: %w", show(&a), err)
		}
		for _, b := range versions {
			ab := m.merge(a, b)
			if newer := a.Newer(b).Stamp; ab.Stamp != newer {
				return fmt.Errorf("the merge of %s and %s has the stamp %s, not that of the newer one", show(&a), show(&b), showStamp(ab.Stamp))
			}
			if err := equalRecords("commutative: a·b", ab, "b·a", m.merge(b, a)); err != nil {
				return fmt.Errorf("with a = %s, b = %s: %w", show(&a), show(&b), err)
			}
			for _, c := range versions {
				if err := equalRecords("associative: (a·b)·c", m.merge(ab, c), "a·(b·c)", m.merge(a, m.merge(b, c))); err != nil {
					return fmt.Errorf("with a = %s, b = %s, c = %s: %w", show(&a), show(&b), show(&c), err)
				}
			}
		}
	}
	return nil
}

func equalRecords(left string, a vnodes.Record, right string, b vnodes.Record) error {
	if sameRecord(&a, &b) {
		return nil
	}
	return fmt.Errorf("not %s = %s, but %s = %s", left, show(&a), right, show(&b))
}

func cloneRecord(r vnodes.Record) vnodes.Record {
	r.Value = bytes.Clone(r.Value)
	return r
}

// show is r for people.
func show(r *vnodes.Record) string {
	if r.Deleted() {
		return fmt.Sprintf("deleted at %s", showStamp(r.Stamp))
	}
	return fmt.Sprintf("%q at %s", brief(r.Value), showStamp(r.Stamp))
}

// showStamp writes a stamp as time, node and write; the suite's times differ in their middle.
func showStamp(s vnodes.Stamp) string { return fmt.Sprintf("%d.%x.%d", s.Time>>16, s.Node, s.ID) }

// describe is a command's writes for people.
func describe(writes []storage.Write) string {
	if len(writes) == 0 {
		return "nothing"
	}
	parts := make([]string, len(writes))
	for i := range writes {
		parts[i] = fmt.Sprintf("%q: %s", brief(writes[i].Key), show(&writes[i].Record))
		if host.IsHidden(writes[i].Key) {
			parts[i] = "a record of a map, timer, message or task: " + show(&writes[i].Record)
		}
	}
	return strings.Join(parts, ", ")
}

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
	p, err := s.runPair(base, i, j)
	if err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(p.x)) {
		x, y, xy, yx := p.x[key], p.y[key], p.xy[key], p.yx[key]
		if x.Stamp == base[key].Stamp || y.Stamp == base[key].Stamp {
			continue // not written by both
		}
		merged := s.merging(recordKey{partitionOf(&s.in.Commands[i]), key}).merge(x, y)
		if sameContent(merged, xy) || sameContent(merged, yx) || !sameContent(xy, yx) && !sameContent(merged, x) && !sameContent(merged, y) {
			continue
		}
		if serial, err := s.serialButForChance(base, i, j, key); err != nil {
			return err
		} else if !serial {
			return fmt.Errorf("an update is lost: under %q they write %q and %q, which merge to %q, but one after the other they make %q; "+
				"keep each replica's share apart under Tx.Actor, or remove Merge and Blind, which makes the service exact; "+
				"if the loss is intended, say so with Inputs.MayOverwrite",
				key, brief(x.Value), brief(y.Value), brief(merged.Value), brief(xy.Value))
		}
	}
	return nil
}

// pair holds the records after each of two commands, and after both in either order.
type pair struct{ x, y, xy, yx records }

func (s *suite) runPair(base records, i, j int) (pair, error) {
	x, errX := s.runOn(1, base, i)
	y, errY := s.runOn(2, base, j)
	xy, errXY := s.runOn(2, x, j)
	yx, errYX := s.runOn(1, y, i)
	return pair{x, y, xy, yx}, errors.Join(errX, errY, errXY, errYX)
}

// serialButForChance reports whether the merged record under key differs from that of one serial order
// only in random parts.
func (s *suite) serialButForChance(base records, i, j int, key string) (bool, error) {
	content := func(r vnodes.Record) []outcome {
		if r.Deleted() {
			return []outcome{{code: wire.NotFound}}
		}
		return []outcome{{body: r.Value}}
	}
	for order := range 2 {
		d, err := compare(func() (got, want []outcome, err error) {
			p, err := s.runPair(base, i, j)
			x, inX := p.x[key]
			y, inY := p.y[key]
			if err != nil || !inX || !inY { // the key is random too
				return make([]outcome, 1), make([]outcome, 1), err
			}
			merged := s.merging(recordKey{partitionOf(&s.in.Commands[i]), key}).merge(x, y)
			return content(merged), content([]records{p.xy, p.yx}[order][key]), nil
		})
		if d == nil {
			return true, err
		}
	}
	return false, nil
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
		return n.acceptable(title("command", i, &c), &o)
	})
	return after, err
}

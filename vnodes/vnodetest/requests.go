package vnodetest

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// maxRestarts bounds how often a check restarts a node: it takes syncs of the disk.
const maxRestarts = 16

// checkRestart runs the commands on a node that lives on and on one that is
// restarted between them, and compares every reply and every write.
func checkRestart(s *suite) error {
	d, err := compare(func() (got, want []outcome, err error) {
		err = s.withNode(0, all, func(living *node, commands []outcome) error {
			queries, err := living.askAll()
			want = append(commands, queries...)
			return err
		})
		if err != nil {
			return nil, nil, err
		}
		n, err := s.open(0, s.tempDir())
		if err != nil {
			return nil, nil, err
		}
		got, err = s.runRestarting(n)
		return got, want, errors.Join(err, n.close())
	})
	if d == nil {
		return err
	}
	var what string
	if q := d.at - len(s.in.Commands); q >= 0 {
		what = title("query", q, &s.in.Queries[q])
	} else {
		what = title("command", d.at, &s.in.Commands[d.at])
	}
	if d.got.code != d.want.code || !bytes.Equal(d.got.body, d.want.body) {
		return fmt.Errorf("%s: the answer is %s after a restart, %s without one: what counts must be in the records", what, d.got, d.want)
	}
	return fmt.Errorf("%s: it writes %s after a restart, %s without one: what counts must be in the records", what, describe(d.got.effect), describe(d.want.effect))
}

// runRestarting returns the outcomes of the commands and then of the queries, with restarts between them.
func (s *suite) runRestarting(n *node) (outcomes []outcome, err error) {
	every := (len(s.in.Commands) + maxRestarts - 1) / maxRestarts
	for i, c := range s.in.Commands {
		n.tick()
		if i%every == 0 {
			if err := n.restart(); err != nil {
				return nil, err
			}
		}
		o, err := n.run(i, c)
		if err != nil {
			return nil, err
		}
		outcomes = append(outcomes, o)
	}
	if err := n.restart(); err != nil {
		return nil, err
	}
	queries, err := n.askAll()
	return append(outcomes, queries...), err
}

// checkQuery asks every query twice, then all of them at once while commands run.
func checkQuery(s *suite) error {
	d, err := compare(func() (second, first []outcome, err error) {
		err = s.withNode(0, all, func(n *node, _ []outcome) (err error) {
			if first, err = n.askAll(); err == nil {
				second, err = n.askAll()
			}
			return err
		})
		return second, first, err
	})
	switch {
	case err != nil:
		return err
	case d != nil:
		return fmt.Errorf("%s: the answer is %s, then %s: a query must not change anything", title("query", d.at, &s.in.Queries[d.at]), d.want, d.got)
	}
	return s.withNode(0, all, func(n *node, _ []outcome) error { return s.askBesideCommands(n) })
}

// askBesideCommands leaves it to the race detector, and to panics, to find what is wrong.
func (s *suite) askBesideCommands(n *node) error {
	const askers = 4
	errs := make([]error, askers)
	var wg sync.WaitGroup
	for a := range askers {
		wg.Go(func() {
			_, errs[a] = n.askAll()
			for i, body := range s.in.Covers {
				if _, err := n.cover(i, body); err != nil {
					errs[a] = err
				}
			}
		})
	}
	var err error
	for i, c := range s.in.Commands {
		n.tick()
		if _, err = n.run(len(s.in.Commands)+i, c); err != nil {
			break
		}
	}
	wg.Wait()
	return errors.Join(err, errors.Join(errs...))
}

// checkBlind runs each blind command on an empty vnode too.
func checkBlind(s *suite) error {
	_, merges := s.service.New(0).(vnodes.Merger)
	d, err := compare(func() (alone, full []outcome, err error) {
		err = s.withNode(0, all, func(n *node, outcomes []outcome) error {
			alone = slices.Clone(outcomes)
			full = outcomes
			for i, c := range s.in.Commands {
				if !n.info.Blind(c.Body) {
					continue
				}
				err := s.withNode(0, func(j int) bool { return j == i }, func(_ *node, one []outcome) error {
					alone[i] = one[i]
					return nil
				})
				if err != nil {
					return err
				}
				if merges { // what it writes may build on its own copy: Merge brings it together with others
					alone[i].effect = nil
					full[i].effect = nil
				}
			}
			return nil
		})
		return alone, full, err
	})
	if d == nil {
		return err
	}
	return fmt.Errorf("%s says that it is blind, but does other things on an empty vnode: it answers %s and writes %s, else %s and %s",
		title("command", d.at, &s.in.Commands[d.at]), d.got, describe(d.got.effect), d.want, describe(d.want.effect))
}

// checkMalformed sends every body of the inputs in many broken forms.
func checkMalformed(s *suite) error {
	return s.withNode(0, all, func(n *node, commands []outcome) error {
		queries, err := n.askAll()
		if err != nil {
			return err
		}
		// If intact inputs get errors without a code, a broken form may be another valid request that gets one.
		n.needsCodes = !slices.ContainsFunc(append(commands, queries...), func(o outcome) bool { return o.code == wire.ServiceError })
		id := len(s.in.Commands)
		for i, c := range s.in.Commands {
			for _, c.Body = range malformed(c.Body) {
				id++
				if _, err := n.run(id, c); err != nil {
					return fmt.Errorf("a broken form of command %d: %w", i, err)
				}
			}
		}
		for i, q := range s.in.Queries {
			for _, q.Body = range malformed(q.Body) {
				if _, err := n.ask(i, q); err != nil {
					return err
				}
			}
		}
		for i, body := range s.in.Covers {
			for _, body := range malformed(body) {
				_, err := n.cover(i, body)
				if e, ok := errors.AsType[*wire.Error](err); ok && !n.accepts(e.Code) {
					return err
				}
			}
		}
		return nil
	})
}

// malformed lists broken forms of body: truncated, longer, with a byte changed, and rubbish.
func malformed(body []byte) [][]byte {
	const most = 64
	forms := [][]byte{append(bytes.Clone(body), 0), bytes.Repeat([]byte{0xff}, 1024), bytes.Repeat([]byte{0}, 1024)}
	for i := range min(len(body), most) {
		flipped := bytes.Clone(body)
		flipped[i] ^= 0xff
		forms = append(forms, body[:i], flipped)
	}
	return slices.Concat(forms, [][]byte{nil})
}

// checkCover asks every coverage query after every command.
func checkCover(s *suite) error {
	if _, ok := s.service.New(0).(vnodes.Coverer); !ok && len(s.in.Covers) > 0 {
		return errors.New("Inputs.Covers is set, but the vnode is no vnodes.Coverer")
	}
	n, err := s.open(0, "")
	if err != nil {
		return err
	}
	return errors.Join(s.coverGrowing(n), n.close())
}

func (s *suite) coverGrowing(n *node) error {
	last := make([][partitions][]vnodes.Item, len(s.in.Covers))
	var stamps stampSet
	for i, c := range s.in.Commands {
		n.tick()
		o, err := n.run(i, c)
		if err != nil {
			return err
		}
		stamps.add(partitionOf(&c), o.effect)
		for j, body := range s.in.Covers {
			items, err := n.cover(j, body)
			if err != nil {
				return err
			}
			for p := range items {
				err := checkOrder(items[p])
				if err == nil && s.replicas() > 1 {
					err = errors.Join(stamps.check(ring.Partition(p), items[p]), checkStays(last[j][p], items[p]))
				}
				if err != nil {
					return fmt.Errorf("coverage query %d (%q) after %s: %w", j, brief(body), title("command", i, &c), err)
				}
			}
			last[j] = items
		}
	}
	return nil
}

// checkOrder checks that items are in key order, each key once.
func checkOrder(items []vnodes.Item) error {
	for i := 1; i < len(items); i++ {
		switch a, b := items[i-1].Key, items[i].Key; bytes.Compare(a, b) {
		case 0:
			return fmt.Errorf("the item %q comes twice", b)
		case 1:
			return fmt.Errorf("the item %q comes after %q: they must come in key order", b, a)
		}
	}
	return nil
}

// stampSet knows the stamps that records of each partition have had, and which of
// them are tombstones'.
type stampSet [partitions]map[vnodes.Stamp]bool

func (s *stampSet) add(p ring.Partition, writes []storage.Write) {
	if s[p] == nil {
		s[p] = make(map[vnodes.Stamp]bool)
	}
	for i := range writes {
		s[p][writes[i].Record.Stamp] = writes[i].Record.Deleted()
	}
}

// check checks that each item has a record's stamp, and that one made from a tombstone says so.
func (s *stampSet) check(p ring.Partition, items []vnodes.Item) error {
	for i := range items {
		it := &items[i]
		deleted, known := s[p][it.Stamp]
		switch {
		case !known:
			return fmt.Errorf("the item %q does not have the stamp of a record: with several replicas that decides which one is newest", it.Key)
		case deleted && !it.Deleted:
			return fmt.Errorf("the item %q comes from a deleted record, and does not say so", it.Key)
		}
	}
	return nil
}

// checkStays checks that what was there before is still there, if only as deleted, and
// is not older: an older replica must not bring it back.
func checkStays(before, now []vnodes.Item) error {
	at := make(map[string]*vnodes.Item, len(now))
	for i := range now {
		at[string(now[i].Key)] = &now[i]
	}
	for i := range before {
		was := &before[i]
		is := at[string(was.Key)]
		switch {
		case is == nil:
			return fmt.Errorf("the item %q is gone: with several replicas it must be emitted as deleted, or an old replica brings it back", was.Key)
		case is.Stamp.Compare(was.Stamp) < 0:
			return fmt.Errorf("the item %q has an older stamp than before", was.Key)
		}
	}
	return nil
}

// checkCoverStops refuses one item after the other.
func checkCoverStops(s *suite) error {
	return s.withNode(0, all, func(n *node, _ []outcome) error {
		for i, body := range s.in.Covers {
			items, err := n.cover(i, body)
			if err != nil {
				return err
			}
			for p := range items {
				for at := range min(len(items[p]), 3) {
					if err := n.stopAt(p, body, at); err != nil {
						return fmt.Errorf("coverage query %d (%q) in partition %d: %w", i, brief(body), p, err)
					}
				}
			}
		}
		return nil
	})
}

// stopAt runs a coverage query whose emit fails at the item with the number at.
func (n *node) stopAt(p int, body []byte, at int) error {
	stop := wire.Errorf(wire.Refused, "vnodetest: no more")
	emitted := 0
	err := n.coverPartition(p, body, func(*vnodes.Item) error {
		emitted++
		if emitted > at {
			return stop
		}
		return nil
	})
	switch {
	case emitted <= at: // it emits a random number of items
		return err
	case emitted > at+1:
		return fmt.Errorf("emit has failed, and is called again")
	case !errors.Is(err, stop):
		return fmt.Errorf("emit has failed, but Cover returns %v instead of its error", err)
	}
	return nil
}

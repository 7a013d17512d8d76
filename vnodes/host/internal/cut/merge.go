package cut

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

// collect fetches the recent writes that the replicas have set aside for this round, merges them for each partition,
// and passes them to Emit. It uses only the replicas whose status has all bits of want.
func (r *round) collect(how step, want status) error {
	members := slices.Clone(r.members)
	// Ask this node last. That call blocks until its disk has synced, and the other nodes can work meanwhile.
	if i := slices.IndexFunc(members, func(m *member) bool { return m.own != nil }); i >= 0 {
		members = append(slices.Delete(members, i, i+1), r.members[i])
	}
	for _, m := range members {
		a := &ask{Step: how}
		for i := range r.reports[m.node].Slots {
			if r.skips(i) {
				a.Without = append(a.Without, i)
			} else if r.status(m.node, i)&want == want {
				a.Slots = append(a.Slots, i)
			}
		}
		if err := m.askPieces(r.Part, a); err != nil {
			return broken(m, err)
		}
	}
	var items []wire.Item
	for i := range len(r.services) * r.ring.Q() {
		var floor uint64
		for _, m := range members {
			var err error
			if items, err = m.appendItems(items, i); err != nil {
				return broken(m, err)
			}
			if s := r.reports[m.node]; i < len(s.Floors) && r.status(m.node, i)&want == want {
				floor = max(floor, s.Floors[i])
			}
		}
		if err := r.emit(i, items, floor); err != nil {
			return err
		}
		clear(items)
		items = items[:0]
	}
	for _, m := range members {
		if len(m.pieces) > 0 {
			return broken(m, wire.ErrBody)
		}
	}
	return nil
}

func broken(m *member, err error) error {
	return wire.Errorf(wire.Unavailable, "read the changes at node %s: %v", m.node, err)
}

// appendItems appends all records that the member sends for slot i: one partition of one service.
func (m *member) appendItems(items []wire.Item, i int) ([]wire.Item, error) {
	for {
		rest, err := m.next(i)
		if rest == nil {
			return items, err
		}
		for len(rest) > 0 {
			var it wire.Item
			if it, rest, err = wire.CutItem(rest); err != nil {
				return items, err
			}
			items = append(items, it)
		}
	}
}

// emit merges the replicas' versions of each key of slot i, and emits the keys in order. For a backup it skips the records
// stamped up to floor, which the backup has read already. A lagging replica may have applied such a record late, after its
// key was deleted at the others. The backup has only the tombstones of its rounds, so it would bring that key back.
func (r *round) emit(i int, items []wire.Item, floor uint64) (err error) {
	svc, p := r.slot(i)
	if len(items) > 0 && r.skips(i) { // the writes are discarded here and at their senders, so the service needs a scan
		r.needsReread(svc, 0)
		return nil
	}
	order := make([]*wire.Item, len(items))
	for j := range items {
		order[j] = &items[j]
	}
	slices.SortFunc(order, func(a, b *wire.Item) int { return cmp.Or(bytes.Compare(a.Key, b.Key), a.Stamp.Compare(b.Stamp)) })
	for len(order) > 0 {
		it := order[0]
		for order = order[1:]; len(order) > 0 && bytes.Equal(order[0].Key, it.Key); order = order[1:] {
			if next := order[0]; next.Stamp != it.Stamp || next.Deleted != it.Deleted || !bytes.Equal(next.Value, it.Value) {
				if *it, err = svc.Info.MergeFold(nil, it, next); err != nil {
					return r.readFailed(svc, err)
				}
			}
		}
		if r.Archive == "" && (it.Stamp.Time <= floor || !r.exact(svc, it.Key)) {
			continue
		}
		if err := r.Emit(svc.Name, p, it); err != nil {
			return err
		}
	}
	return nil
}

// exact reports whether the record under key is written by strongly consistent commands. With a single replica, all
// records are.
func (r *round) exact(svc *service.Service, key []byte) (exact bool) {
	if svc.Plain || svc.Replicas(r.ring) == 1 {
		return true
	}
	placer, ok := svc.Proto.(vnodes.Placer)
	if !ok || svc.Info.Exact == nil {
		return svc.Info.Exact != nil
	}
	defer func() { _ = recover() }() // Place may panic on a key that is in no bucket, which is then not exact
	bucket, _ := placer.Place(key)
	return svc.Info.Exact(bucket)
}

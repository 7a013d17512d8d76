package hints

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
)

// tick is how often a node checks for owners that are back and for notes that are
// obsolete. A node whose slots wait for hints asks twice as often.
const tick = 100 * time.Millisecond

// deliveries is how many hint stores are on their way at a time.
const deliveries = 8

// fullPause is the delay before hints are offered again to a node whose disk is full.
const fullPause = time.Second

var errReplaced = errors.New("another job has just delivered or replaced these hints")

// delivery sends hints to their owner, or to another holder.
type delivery struct {
	*env.Env
	slots     *slot.Table
	fallbacks *fallbacks
	jobs      *transfer.Jobs
}

// run hands hints to their owners as soon as these are up, until Close.
func (hd *delivery) run() {
	var changed <-chan struct{}
	for {
		if hd.Config.UpChanged != nil {
			changed = hd.Config.UpChanged()
		}
		hd.schedule()
		select {
		case <-changed:
		case <-hd.jobs.HintEnded:
		case <-time.After(system.UntilTick(tick)):
		case <-hd.Ctx.Done():
			return
		}
	}
}

// schedule starts a job for each hint store that has a destination, up to deliveries at a
// time. Each takes as much of a link as all requests together, so a strained link gets only one, unless the hints are the
// only copy.
func (hd *delivery) schedule() {
	free := deliveries
	receiving := map[ring.NodeID]bool{}
	for _, d := range hd.jobs.All() {
		if d.Session.Kind == transfer.KindHinted {
			free--
			receiving[d.Session.To] = true
		}
	}
	for _, v := range hd.fallbacks.All() {
		if free <= 0 {
			return // the next job that ends wakes the loop
		}
		to, mode := hd.destination(v)
		crowds := receiving[to] && hd.Config.RoundTrips.Flow(to).Strained() && v.Service.Replicas(hd.Rings.Ring()) > 1
		if to == "" || crowds {
			continue
		}
		step := ring.Step{Kind: transfer.KindHinted, Partition: v.ID.Partition, From: hd.Node, To: to}
		begun := hd.jobs.Start(deliveryKey(v.ID), journal.Session{Step: step, Service: v.Service.Name}, func(ctx context.Context, d *transfer.Job) {
			err := hd.deliver(ctx, d, v, mode)
			if err == nil {
				return
			}
			hd.Log.Debug("hints not delivered yet", "partition", v.ID.Partition, "to", to, "err", err)
			if mode == transfer.ModeKeep {
				hd.fallbacks.refusals(v.ID, 1)
			}
			wait := tick
			if env.AsError(err).Code == wire.DiskFull {
				wait = fullPause
			}
			system.Sleep(ctx, wait)
		})
		if begun {
			free--
			receiving[to] = true
		}
	}
}

// deliveryKey is the driver key for the hints of id.
func deliveryKey(id service.VnodeID) string {
	return fmt.Sprintf("hint-%d-%d-%s", id.Service, id.Partition, id.Fallback)
}

// destination says where v's hints can go now: to their owner, to its successor if the owner
// has lost the slot, or to another fallback if this node is leaving.
func (hd *delivery) destination(v *slot.Vnode) (ring.NodeID, transfer.Mode) {
	r := hd.Rings.Ring()
	p := v.ID.Partition
	owner := v.ID.Fallback
	if v.Service.PlacedOn(r, p, owner) {
		if hd.Config.Up(owner) {
			return owner, transfer.ModeHints
		}
		if hd.Transfers.Leaving() {
			keepers := hd.Transfers.Keepers()
			for i := range keepers {
				other := keepers[(i+hd.fallbacks.refusals(v.ID, 0))%len(keepers)]
				if other != owner && hd.Config.Up(other) {
					return other, transfer.ModeKeep
				}
			}
		}
		return "", ""
	}
	for _, x := range v.Service.Members(r, p) {
		if hd.Config.Up(x.Node) {
			return x.Node, transfer.ModeHints
		}
	}
	return "", ""
}

// handOver gives a slot's exclusive lease and all its hints to the holder that asks for them.
func (hd *delivery) handOver(ctx context.Context, open *leaseMessage) error {
	svc := hd.Services[wire.ServiceID(open.HandOver.Service)]
	if svc == nil || int(open.HandOver.Partition) >= svc.Partitions {
		return wire.Errorf(wire.BadRequest, "service %s is not registered on node %s", open.HandOver.Service, hd.Node)
	}
	id := service.VnodeID{Service: svc.ID, Partition: open.HandOver.Partition, Fallback: open.Owner}
	v, err := hd.fallbacks.yield(id, open.Holder)
	if v == nil {
		return err
	}
	done := make(chan error, 1)
	step := ring.Step{Kind: transfer.KindHinted, Partition: id.Partition, From: hd.Node, To: open.Holder}
	begun := hd.jobs.Start(deliveryKey(id), journal.Session{Step: step, Service: svc.Name}, func(ctx context.Context, d *transfer.Job) {
		done <- hd.deliverToSuccessor(ctx, d, v)
	})
	if !begun {
		return wire.Errorf(wire.Unavailable, "node %s is busy with its writes for partition %d; try again", hd.Node, id.Partition)
	}
	ctx, cancel := context.WithTimeout(ctx, hd.Wait(handOverWait, 2*roundtrip.Stream))
	defer cancel()
	select {
	case err := <-done:
		if err != nil {
			err = wire.Errorf(wire.Unavailable, "node %s could not hand over its writes for partition %d: %v", hd.Node, id.Partition, err)
		}
		return err
	case <-ctx.Done():
		return wire.Errorf(wire.Unavailable, "node %s is handing over its writes for partition %d; try again", hd.Node, id.Partition)
	}
}

// deliver sends the hints of v, and drops them.
func (hd *delivery) deliver(ctx context.Context, d *transfer.Job, v *slot.Vnode, mode transfer.Mode) error {
	v, err := hd.readable(v)
	if err != nil {
		return err
	}
	return hd.send(ctx, d, v, mode)
}

// deliverToSuccessor is deliver for a hand-over. The fallback answers nothing meanwhile, since the successor may overwrite its
// records. It takes no salvaged records then either, so those come first.
func (hd *delivery) deliverToSuccessor(ctx context.Context, d *transfer.Job, v *slot.Vnode) error {
	v, err := hd.readable(v)
	if err != nil {
		return err
	}
	v.Do(func(v slot.Turn) { v.Change(admission.Serving, admission.Proposed) })
	defer v.Do(func(v slot.Turn) { v.Change(admission.Proposed, admission.Serving) })
	return hd.send(ctx, d, v, transfer.ModeKeep)
}

// readable returns the fallback that has all readable hints of v. That is a new one if v's file is damaged.
func (hd *delivery) readable(v *slot.Vnode) (*slot.Vnode, error) {
	// v was chosen before this job began, so the previous job may have stopped it since. A stopped fallback can never be
	// dropped. One check suffices, because only these jobs replace or drop a fallback, and they run one at a time for each.
	if hd.fallbacks.Get(v.ID) != v {
		return nil, errReplaced
	}
	quarantineFailed := v.Gate().Phase == admission.Gone
	if quarantineFailed || hd.fallbacks.needsSalvage(v) {
		if err := hd.fallbacks.quarantine(v); err != nil {
			return nil, err
		}
		v = hd.fallbacks.Get(v.ID)
	}
	return v, hd.fallbacks.salvage(v)
}

// send sends the hints of v until none has come since the last pass, then drops them.
func (hd *delivery) send(ctx context.Context, d *transfer.Job, v *slot.Vnode, mode transfer.Mode) error {
	for dropped := false; !dropped; {
		before := v.Store.Digest() // push syncs and sends at least this
		if err := transfer.Push(ctx, hd.slots, d, v, mode); err != nil {
			return err
		}
		dropped = hd.fallbacks.dropIfUnchanged(v, before)
	}
	hd.Log.Info("hints delivered", "service", v.Service.Name, "partition", v.ID.Partition, "for", v.ID.Fallback,
		"to", d.Session.To, "items", d.Records.Load(), "elapsed", hd.Now().Sub(d.Begun))
	return nil
}

// refusals adds to the count of the nodes that have refused to take the hints of id over, and returns it.
func (fb *fallbacks) refusals(id service.VnodeID, more int) int {
	fb.mu.Lock()
	defer fb.mu.Unlock()
	if more > 0 {
		fb.declined[id] += more
	}
	return fb.declined[id]
}

package repair

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// pullOpen asks a replica for its records of a partition: OpPull. It answers with
// chunks and a last one whose body is a pullEnd.
type pullOpen struct {
	Services []string `json:"services"`
	Partial  bool     `json:"partial,omitempty"` // accept a replica that is catching up itself
}

type pullEnd struct {
	Records map[string]int64 `json:"records"`           // sent, by service
	Partial bool             `json:"partial,omitempty"` // the sender is catching up itself
}

// pull merges one replica's records of the services. With partial it accepts a replica that is
// catching up itself; whole is false then.
func (bf *backfill) pull(ctx context.Context, d *transfer.Job, from ring.NodeID, services []*service.Service, partial bool) (whole bool, err error) {
	p := d.Session.Partition
	if err := bf.HasRoomFor("the slot was not filled", 0); err != nil {
		return false, err
	}
	pp, err := transfer.Dial(ctx, bf.Env, from, wire.OpPull, p, bf.Rings.Ring().Gen(p))
	if err != nil {
		return false, err
	}
	defer pp.Close()
	open := pullOpen{Partial: partial}
	for _, svc := range services {
		open.Services = append(open.Services, svc.Name)
	}
	body, err := json.Marshal(open)
	if err == nil {
		err = pp.Tell(0, body)
	}
	if err != nil {
		return false, err
	}
	got := make(map[string]int64)
	body, err = pp.Receive(func(id uint32, writes []storage.Write, size int) error {
		svc := bf.Services[id]
		if !slices.Contains(services, svc) {
			return wire.Errorf(wire.BadRequest, "records of service %d were not asked for", id)
		}
		if err := bf.mergeChunk(svc, p, writes); err != nil {
			return err
		}
		if !bf.Pacer.In.Pass(ctx, size) {
			return ctx.Err()
		}
		got[svc.Name] += int64(len(writes))
		d.Moved(writes)
		return nil
	})
	if err != nil {
		return false, err
	}
	return checkPulled(body, got)
}

func (bf *backfill) mergeChunk(svc *service.Service, p ring.Partition, writes []storage.Write) error {
	v, err := bf.slots.Open(svc, p, 0)
	if err != nil {
		return err
	}
	if err := bf.Failpoint(wire.FillChunk); err != nil {
		return err
	}
	return errors.Join(mergeTrusted(bf.Env, v, slot.FromReplica, writes), bf.Failpoint(wire.FillStored))
}

// mergeTrusted merges records that the cluster has accepted before, and moves the clock past them.
func mergeTrusted(e *env.Env, v *slot.Vnode, from slot.Origin, writes []storage.Write) error {
	for i := range writes {
		e.Clock.ObserveTrusted(writes[i].Record.Stamp.Time)
	}
	return v.MergeFrom(from, writes)
}

func checkPulled(body []byte, got map[string]int64) (whole bool, err error) {
	var end pullEnd
	if err := json.Unmarshal(body, &end); err != nil {
		return false, wire.Errorf(wire.BadRequest, "%v", err)
	}
	for name, n := range end.Records {
		if got[name] != n {
			return false, wire.Errorf(wire.Conflict, "service %s: %d records came, %d were sent", name, got[name], n)
		}
	}
	return !end.Partial, nil
}

// servePull sends this node's records of a partition. It first installs the asker's ring:
// writes admitted afterwards also go to the asker's slot, and earlier ones are among the
// records sent.
func (bf *backfill) servePull(ctx context.Context, in *transfer.Inbound) error {
	var open pullOpen
	if err := in.Decode(&open); err != nil {
		return err
	}
	if err := bf.Failpoint(wire.PullAsked); err != nil {
		return err
	}
	if err := bf.slots.Fetch(ctx, in.Epoch()); err != nil {
		return err
	}
	if err := bf.slots.PinRing(); err != nil { // the asker relies on it, also after a restart
		return err
	}
	end := pullEnd{Records: make(map[string]int64)}
	for _, name := range open.Services {
		svc, err := bf.ServiceNamed(name)
		if err != nil {
			return err
		}
		v, whole, err := bf.pullSource(svc, in.Partition(), in.First.Gen)
		if err != nil {
			return err
		}
		if !whole && !open.Partial {
			return wire.Errorf(wire.NotReadable, "this replica is catching up itself")
		}
		end.Partial = end.Partial || !whole
		o := transfer.Chunker{Limit: bf.Config.ChunkBytes, Flush: func(o *transfer.Chunker) error {
			if err := bf.Failpoint(wire.PullChunk); err != nil {
				return err
			}
			if !bf.Pacer.Out.Pass(ctx, o.Bytes) {
				return ctx.Err()
			}
			end.Records[name] += int64(o.Records)
			return in.Chunk(svc.ID, 0, o.Body())
		}}
		if err := v.Store.Ascend(nil, o.Add); err != nil {
			return err
		}
		if err := o.End(); err != nil {
			return err
		}
	}
	body, err := json.Marshal(end)
	if err != nil {
		return err
	}
	return in.Chunk(0, wire.FlagLast, body)
}

// pullSource is the slot's vnode at gen or later, with all that it has accepted
// before durable. whole is false if it is catching up itself.
func (bf *backfill) pullSource(svc *service.Service, p ring.Partition, gen uint64) (v *slot.Vnode, whole bool, err error) {
	v, werr := bf.slots.Open(svc, p, 0)
	if werr != nil {
		return nil, false, werr
	}
	v.Do(func(*slot.Vnode) {}) // behind any new gate
	g := v.Gate()
	switch s := bf.slots.State(v.ID); {
	case g.Gen < gen:
		return nil, false, wire.Errorf(wire.Behind, "gen %d is not known here", gen)
	case g.Phase == slot.Lost:
		return nil, false, wire.Errorf(wire.NotReadable, "this replica has lost its data: %s", g.Reason)
	case g.Phase == slot.Gone || g.Phase == slot.Proposed:
		return nil, false, wire.Errorf(wire.Moved, "")
	case s.Waits && !s.Forced && svc.Count(bf.slots.Ring()).Old == 1:
		return nil, false, wire.Errorf(wire.Unavailable, "the only replica waits for hints, which the new ones would lack")
	case s.Stage == slot.Filling:
		return nil, false, wire.Errorf(wire.Unavailable, "this replica is salvaging its damaged file")
	}
	if err := v.Check(); err != nil {
		return nil, false, err
	}
	return v, g.Phase != slot.Catching, v.Store.Sync()
}

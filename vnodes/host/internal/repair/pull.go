package repair

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// pullOpen asks a replica for its records of a partition: OpPull. It answers with chunks in key order, and a last one
// whose body is a pullEnd.
type pullOpen struct {
	Services []string `json:"services"`          // only older nodes ask for several
	Partial  bool     `json:"partial,omitempty"` // accept a replica that is catching up itself

	// Each of these asks for fewer records. An older node skips them, and sends all.
	Held    int64      `json:"held,omitempty"`    // none, unless there are over twice as many
	AtMost  int64      `json:"at_most,omitempty"` // none, if they have more bytes
	Summary bool       `json:"summary,omitempty"` // none, and their summary
	Only    *selection `json:"only,omitempty"`
}

type pullEnd struct {
	Records  map[string]int64 `json:"records"`            // sent, by service
	Partial  bool             `json:"partial,omitempty"`  // the sender is catching up itself
	Holding  transfer.Holding `json:"holding,omitempty"`  // unless it follows from Partial
	Withheld bool             `json:"withheld,omitempty"` // because of Held
	Large    bool             `json:"large,omitempty"`    // none were sent because of AtMost
	Summary  *summary         `json:"summary,omitempty"`
	Applied  consensus.Mark   `json:"applied,omitzero"` // its records held all entries of the log up to here when it was asked
}

// holding returns the Holding of the sender.
func (e *pullEnd) holding() transfer.Holding {
	switch {
	case e.Holding != "":
		return e.Holding
	case e.Partial:
		return transfer.HoldsLess
	}
	return transfer.HoldsAll
}

// summary tells which records of two replicas are equal.
type summary struct {
	Tree       []byte `json:"tree"`
	Tombstones uint64 `json:"tombstones,string"` // the sum of their hashes, which the tree leaves out
}

// summarize returns the summary of st. A write between its two reads only makes it differ from others.
func summarize(st storage.Store) (*summary, error) {
	sum := st.Digest().Sum
	tree, err := st.Tree()
	for _, live := range &tree {
		sum -= live
	}
	return &summary{Tree: tree.Append(nil), Tombstones: sum}, err
}

// selection is a part of a replica's records.
type selection struct {
	Leaves     storage.Leaves `json:"leaves"`     // all in these
	Tombstones bool           `json:"tombstones"` // and all tombstones
}

func everything() selection { return selection{Leaves: storage.AllLeaves(), Tombstones: true} }

func (s *selection) empty() bool { return *s == selection{} }

func (s *selection) holds(key []byte, r *vnodes.Record) bool {
	return s.Tombstones && r.Deleted() || s.Leaves.Holds(key)
}

// narrow removes from s the parts in which theirs has the same as own, or nothing.
func (s *selection) narrow(own, theirs *summary) error {
	var a, b storage.Tree
	if !a.Parse(own.Tree) || !b.Parse(theirs.Tree) {
		return wire.Errorf(wire.BadRequest, "a hash tree of %d bytes", len(theirs.Tree))
	}
	s.Leaves.Intersect(new(storage.Differing(&a, &b)))
	s.Leaves.Intersect(new(storage.Differing(new(storage.Tree), &b)))
	s.Tombstones = s.Tombstones && theirs.Tombstones != own.Tombstones && theirs.Tombstones != 0
	return nil
}

var errIncomplete = wire.Errorf(wire.NotReadable, "this replica is catching up itself")

// pull asks a replica for records, and calls take with each chunk.
func (f *fill) pull(ctx context.Context, from ring.NodeID, open pullOpen, take func(*wire.Frame, []storage.Write) error) (end pullEnd, err error) {
	if err := f.HasRoomFor("the slot was not filled", 0); err != nil {
		return end, err
	}
	if !f.Config.Up(from) {
		return end, errors.New("it is down")
	}
	ctx, cancel := transfer.WhileUp(ctx, f.Env, from)
	defer cancel()
	pp, err := transfer.Dial(ctx, f.Env, from, wire.OpPull, f.p, f.Rings.Ring().Gen(f.p))
	if err != nil {
		return end, err
	}
	defer pp.Close()
	open.Services = []string{f.svc.Name}
	body, err := json.Marshal(open)
	if err == nil {
		err = pp.Tell(0, body)
	}
	if err != nil {
		return end, err
	}
	var got int64
	body, err = pp.Receive(func(chunk *wire.Frame, writes []storage.Write) error {
		if chunk.Service != f.svc.ID {
			return wire.Errorf(wire.BadRequest, "records of service %d were not asked for", chunk.Service)
		}
		if err := f.Failpoint(wire.FillChunk); err != nil {
			return err
		}
		if err := errors.Join(take(chunk, writes), f.Failpoint(wire.FillStored)); err != nil {
			return err
		}
		f.Pacer.In.Pass(ctx, len(chunk.Body))
		got += int64(len(writes))
		f.job.Moved(writes)
		return ctx.Err()
	})
	if err != nil {
		return end, err
	}
	if err := json.Unmarshal(body, &end); err != nil {
		return end, wire.Errorf(wire.BadRequest, "%v", err)
	}
	if sent := end.Records[f.svc.Name]; got != sent {
		return end, wire.Errorf(wire.Conflict, "service %s: %d records came, %d were sent", f.svc.Name, got, sent)
	}
	f.held.lower(from, end.holding())
	return end, nil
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
	if err := bf.Slots.Fetch(ctx, in.Epoch()); err != nil {
		return err
	}
	if err := bf.Slots.PinRing(); err != nil { // the asker relies on it, also after a restart
		return err
	}
	end := pullEnd{Records: make(map[string]int64)}
	for _, name := range open.Services {
		if err := bf.sendPulled(ctx, in, name, &open, &end); err != nil {
			return err
		}
	}
	body, err := json.Marshal(end)
	if err != nil {
		return err
	}
	return in.Chunk(0, wire.FlagLast, body)
}

// sendPulled sends what open asks for of one service, and adds to end.
func (bf *backfill) sendPulled(ctx context.Context, in *transfer.Inbound, name string, open *pullOpen, end *pullEnd) error {
	svc, err := bf.ServiceNamed(name)
	if err != nil {
		return err
	}
	v, whole, err := bf.pullSource(svc, in.Partition(), in.First.Gen)
	if err != nil {
		return err
	}
	end.Partial = end.Partial || !whole
	if holding := transfer.HoldingOf(bf.Slots, v); holding != end.holding() {
		end.Holding = holding
	}
	if !whole && !open.Partial {
		return errIncomplete
	}
	var keep func([]byte, *vnodes.Record) bool
	switch {
	case open.Summary:
		bf.Pacer.Count(ctx, v.Store)
		end.Summary, err = summarize(v.Store)
		return err
	case open.Only != nil:
		keep = open.Only.holds
	default:
		end.Applied = bf.Logs.Applied(ctx, v)
		size := v.Store.Estimate()
		end.Withheld = open.Held > 0 && size.Records <= 2*open.Held
		end.Large = !end.Withheld && open.AtMost > 0 && size.Bytes > open.AtMost
		if end.Withheld || end.Large {
			return nil
		}
	}
	return transfer.Scan(ctx, bf.Env, v.Store, nil, keep, func(o *transfer.Chunker) error {
		if err := bf.Failpoint(wire.PullChunk); err != nil {
			return err
		}
		if !bf.Pacer.Out.Pass(ctx, o.Bytes) {
			return ctx.Err()
		}
		end.Records[name] += int64(o.Records)
		return in.Chunk(svc.ID, transfer.BusyFlag(bf.Env), o.Body())
	})
}

// pullSource is the slot's vnode at gen or later, with all that it has accepted
// before durable. whole is false if it is catching up itself.
func (bf *backfill) pullSource(svc *service.Service, p ring.Partition, gen uint64) (v *slot.Vnode, whole bool, err error) {
	v, werr := bf.Slots.Open(svc, p, 0)
	if werr != nil {
		return nil, false, werr
	}
	v.Do(func(slot.Turn) {}) // behind any new gate
	g := v.Gate()
	verdict := g.Decide(admission.Pull)
	switch s := bf.Slots.State(v.ID); {
	case g.Gen < gen:
		return nil, false, wire.Errorf(wire.Behind, "gen %d is not known here", gen)
	case !verdict.Runs():
		return nil, false, verdict.Err()
	case s.Waits && !s.Forced && svc.Count(bf.Slots.Ring()).Old == 1:
		return nil, false, wire.Errorf(wire.Unavailable, "the only replica waits for hints, which the new ones would lack")
	case s.Stage == slot.Filling:
		return nil, false, wire.Errorf(wire.Unavailable, "this replica is salvaging its damaged file")
	}
	if err := v.Check(); err != nil {
		return nil, false, err
	}
	return v, !g.TakesCopy(), v.Store.Sync()
}

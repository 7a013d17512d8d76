package view

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
)

// endedShown is how many transfers that have ended /v1/transfers tells.
const endedShown = 100

// limits are what transfers may take now.
func (c *Cluster) limits() admin.LimitsView {
	st := c.Meta.State()
	v := admin.LimitsView{Limits: admin.Limits(st.LimitsOf(""))}
	for id, own := range st.NodeLimits {
		if m, ok := st.Member(id); ok && !m.Gone() {
			if v.Nodes == nil {
				v.Nodes = make(map[string]admin.Limits)
			}
			v.Nodes[m.Name] = admin.Limits(own)
		}
	}
	return v
}

// SetLimits changes what transfers may take, of a node or of all.
func (v *View) SetLimits(ctx context.Context, req admin.LimitsRequest) (admin.LimitsView, error) {
	c, err := v.node.Cluster()
	if err != nil {
		return admin.LimitsView{}, err
	}
	var node ring.NodeID
	if req.Node != "" {
		m, err := c.member(req.Node)
		if err != nil {
			return admin.LimitsView{}, err
		}
		node = m.ID
	}
	if err := c.Meta.Propose(ctx, metadata.SetLimits(node, metadata.Limits(req.Limits), req.Reset)); err != nil {
		return admin.LimitsView{}, err
	}
	return c.limits(), nil
}

// AbortTransfer gives an open session up.
func (v *View) AbortTransfer(ctx context.Context, req admin.AbortRequest) error {
	c, err := v.node.Cluster()
	if err != nil {
		return err
	}
	return c.Meta.AbortTransfer(ctx, req.Session, cmp.Or(req.Reason, "an operator has asked for it"))
}

// endedTransfers are those that have ended last, the newest first.
func (c *Cluster) endedTransfers() []admin.EndedView {
	st := c.Meta.State()
	all := []admin.EndedView{}
	for _, e := range slices.Backward(st.Ended) {
		if len(all) == endedShown {
			break
		}
		v := admin.EndedView{
			Session: e.ID, Kind: string(e.Kind), Partition: int(e.Partition), Slot: e.Slot, From: c.name(e.From), To: c.name(e.To),
			Outcome: "aborted", Reason: e.Reason, Records: e.Records, Bytes: e.Bytes,
		}
		if e.Committed {
			v.Outcome = "committed"
		}
		if e.Since > 0 && e.Until > 0 { // else they ended before times were noted
			v.Started, v.Ended = time.UnixMilli(e.Since).UTC(), time.UnixMilli(e.Until).UTC()
			v.Seconds = float64(max(e.Until-e.Since, 0)) / 1000
		}
		all = append(all, v)
	}
	return all
}

// Transfers are the transfers under way in the whole cluster, and what each node
// that is up says of its own.
func (v *View) Transfers(ctx context.Context) (admin.TransfersView, error) {
	c, err := v.node.Cluster()
	if err != nil {
		return admin.TransfersView{}, err
	}
	st := c.Meta.State()
	progress := c.progressEverywhere(ctx)
	tv := admin.TransfersView{Active: []admin.TransferView{}}
	for _, t := range st.Transfers {
		p, ok := progress[t.ID]
		if !ok {
			p = host.Progress{Session: host.Session{ID: t.ID, Step: t.Step, Gen: t.Gen}, Phase: "begun"}
			if t.Since > 0 {
				p.Still = max(time.Since(time.UnixMilli(t.Since)), 0)
			}
		}
		delete(progress, t.ID)
		tv.Active = append(tv.Active, c.transferView(&p))
	}
	for _, p := range progress { // hints and clean-ups, which raft does not know
		tv.Active = append(tv.Active, c.transferView(&p))
	}
	slices.SortFunc(tv.Active, func(a, b admin.TransferView) int {
		return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Session, b.Session))
	})
	tv.Waiting, tv.Ended, tv.Limits = st.WaitingSteps(), c.endedTransfers(), c.limits()
	return tv, nil
}

// progressEverywhere is every transfer that a member which is up drives.
func (c *Cluster) progressEverywhere(ctx context.Context) map[string]host.Progress {
	lists := c.Progress(ctx)
	all := make(map[string]host.Progress)
	for node, list := range lists {
		for _, p := range list {
			all[cmp.Or(p.Session.ID, string(node)+"/"+p.Session.Service+"/"+p.Session.String())] = p
		}
	}
	return all
}

func (c *Cluster) transferView(p *host.Progress) admin.TransferView {
	s := p.Session
	tv := admin.TransferView{
		Session: s.ID, Kind: string(s.Kind), Service: s.Service, Partition: int(s.Partition), Slot: s.Slot, From: c.name(s.From), To: c.name(s.To),
		Phase: p.Phase, Records: p.Records, Bytes: p.Bytes, StillS: int64(p.Still.Seconds()),
	}
	if p.Total > 0 {
		tv.Percent = math.Min(100, math.Round(1000*float64(p.Records)/float64(p.Total))/10)
	}
	if took := time.Since(p.Begun).Seconds(); took > 0 && p.Records > 0 && !p.Begun.IsZero() {
		tv.BytesPerS = int64(float64(p.Bytes) / took)
		tv.ETAS = int64(math.Ceil(took * float64(max(p.Total-p.Records, 0)) / float64(p.Records)))
	}
	return tv
}

// Progress is what each member that answers says of the transfers that it drives.
func (c *Cluster) Progress(ctx context.Context) map[ring.NodeID][]host.Progress {
	lists := askOthers[[]host.Progress](ctx, c, wire.OpProgress)
	lists[c.Self.ID] = c.Vnodes.Progress()
	return lists
}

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

// endedShown is how many finished transfers /v1/transfers lists.
const endedShown = 100

// Limits returns the current transfer limits.
func (c *Cluster) Limits() admin.LimitsView {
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

// endedTransfers are those that have ended last, the newest first.
func endedTransfers(st *metadata.State) []admin.EndedView {
	all := []admin.EndedView{}
	for _, e := range slices.Backward(lastOf(st.Ended, endedShown)) {
		v := admin.EndedView{
			Session: e.ID, Kind: string(e.Kind), Partition: int(e.Partition), Slot: e.Slot, From: st.NameOf(e.From), To: st.NameOf(e.To),
			Outcome: "aborted", Reason: e.Reason, Records: e.Records, Bytes: e.Bytes,
		}
		if e.Committed {
			v.Outcome = "committed"
		}
		if e.Since > 0 && e.Until > 0 { // older versions recorded no times
			v.Started = time.UnixMilli(e.Since).UTC()
			v.Ended = time.UnixMilli(e.Until).UTC()
			v.Seconds = float64(max(e.Until-e.Since, 0)) / 1000
		}
		all = append(all, v)
	}
	return all
}

// Transfers lists the transfers of the whole cluster, as the nodes that drive them report them.
func (v *View) Transfers(ctx context.Context) (admin.TransfersView, error) {
	c, err := v.node.Cluster()
	if err != nil {
		return admin.TransfersView{}, err
	}
	return c.transfers(ctx), nil
}

func (c *Cluster) transfers(ctx context.Context) admin.TransfersView {
	reports := c.Progress(ctx)
	st := c.Meta.State() // after the reports: a transfer that ended in between counts as done
	all := mergeProgress(st, reports)
	tv := admin.TransfersView{Active: []admin.TransferView{}, Waiting: st.WaitingSteps(), Ended: endedTransfers(st), Limits: c.Limits()}
	tv.ResizeCancelled = st.ResizeCancelled
	if st.Resize != nil {
		tv.Resize = c.resizeView(ctx, st)
	} else if !st.Settled() || slices.ContainsFunc(all, func(p host.Progress) bool { return p.Refills() }) {
		c.refreshSizes(ctx, st)
		tv.Change = c.change.progress(st, all, time.Now())
		tv.Change.WaitsFor = c.changeWaitsFor(st, all)
		if tv.Change.WaitsFor != "" {
			tv.Change.ETAS = 0
		}
	}
	for i := range all {
		if all[i].Queued() {
			tv.Waiting++
			continue
		}
		tv.Active = append(tv.Active, transferView(st, &all[i]))
	}
	slices.SortFunc(tv.Active, func(a, b admin.TransferView) int {
		return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Session, b.Session))
	})
	return tv
}

// mergeProgress is what the nodes report, plus the open transfers that none of them does.
func mergeProgress(st *metadata.State, reports map[ring.NodeID][]host.Progress) (all []host.Progress) {
	reported := make(map[string]bool)
	for _, list := range reports {
		for _, p := range list {
			if p.Speed == 0 && p.Still < time.Second { // from an older version
				p.Speed = int64(float64(p.Bytes) / max(time.Since(p.Begun).Seconds(), 1))
			}
			reported[p.Session.ID] = true
			all = append(all, p)
		}
	}
	for _, t := range st.Transfers {
		if reported[t.ID] {
			continue
		}
		p := host.Progress{Session: host.Session{ID: t.ID, Step: t.Step, Gen: t.Gen}, Phase: "begun"}
		if t.Since > 0 {
			p.Still = max(time.Since(time.UnixMilli(t.Since)), 0)
		}
		all = append(all, p)
	}
	return all
}

func transferView(st *metadata.State, p *host.Progress) admin.TransferView {
	s := p.Session
	tv := admin.TransferView{
		Session: s.ID, Kind: string(s.Kind), Service: s.Service, Partition: int(s.Partition), Slot: s.Slot, From: st.NameOf(s.From), To: st.NameOf(s.To),
		Phase: p.Phase, Records: p.Records, Bytes: p.Bytes, BytesPerS: p.Speed, StillS: int64(p.Still.Seconds()),
	}
	if p.Total > 0 && p.Records > 0 {
		tv.Percent = percentDone(min(float64(p.Records)/float64(p.Total), 1))
		tv.ETAS = secondsLeft(p)
	}
	return tv
}

// secondsLeft is how long one transfer takes at its current speed; 0 if that is not known.
func secondsLeft(p *host.Progress) int64 {
	if p.Records == 0 {
		return 0
	}
	return secondsFor(int64(float64(p.Bytes)*float64(max(p.Total-p.Records, 0))/float64(p.Records)), p.Speed)
}

// percentDone rounds down, so that 100 means done.
func percentDone(share float64) float64 { return math.Floor(1000*share) / 10 }

// secondsFor is how long bytes take at speed; 0 if that is not known.
func secondsFor(bytes, speed int64) int64 {
	if speed <= 0 {
		return 0
	}
	return (bytes + speed - 1) / speed
}

// Progress collects each member's progress on the transfers that it drives.
func (c *Cluster) Progress(ctx context.Context) map[ring.NodeID][]host.Progress {
	lists := askOthers[[]host.Progress](ctx, c, wire.OpProgress)
	lists[c.Self.ID] = c.Vnodes.Progress()
	return lists
}

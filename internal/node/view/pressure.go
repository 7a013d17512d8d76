package view

import (
	"context"
	"encoding/json"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node/slowness"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/pressure"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
)

// reportPressure tells the other members how fast this node's disk takes writes, while it limits them and once more.
func (c *Cluster) reportPressure(ctx context.Context) {
	last := pressure.Unlimited
	for system.Sleep(ctx, system.UntilTick(pressure.ReportEvery)) {
		share := c.Newest().Vnodes.Valve().Share()
		if min(share, last) < pressure.Unlimited {
			c.sendShare(share)
		}
		last = share
	}
}

// sendShare waits for no answer. That of an older member is an error.
func (c *Cluster) sendShare(share pressure.Rate) {
	body, _ := json.Marshal(Question{What: "pressure", Pressure: pressure.Report{Node: string(c.Self.ID), Share: share}}) // a rate is finite
	for _, id := range c.others() {
		if c.Live.Up(id) {
			c.Peers.Send(id, wire.Header{Op: wire.OpObserve}, body, time.Now().Add(reportTimeout), func(wire.Frame, error) {})
		}
	}
}

// addPressure marks the members whose disks limit writes as slow. That explains any other slowness that they show.
func (c *census) addPressure(s *admin.StatusView) {
	for i := range s.Members {
		m := &s.Members[i]
		if !c.reports[ring.NodeID(m.ID)].DiskPressed {
			continue
		}
		m.Slow = &admin.SlowView{
			Cause: slowness.Disk, About: "its disk cannot keep up with the writes", Avoided: m.Slow != nil && m.Slow.Avoided,
			Help: "writes are slowed to the disk's pace, and the excess fails with overload; " +
				"write less, give the disk more IOPS or throughput, or add nodes",
		}
	}
}

// linkWarningTime is how long a link is reported after it has had a write refused.
const linkWarningTime = 20 * time.Second

// linkWarnings names the links of this node that limit writes. It names none while the disk limits them: links then carry
// bursts at the disk's pace, so a fast one may look full and slow.
func (c *Cluster) linkWarnings() (warnings []string) {
	if c.Vnodes.Valve().Pressed() {
		return nil
	}
	for _, id := range c.Trips.Refusing(linkWarningTime) {
		warnings = append(warnings, "its link to "+c.Name(id)+" cannot keep up with the writes, and the excess fails with overload: "+
			"write less, or give the link more bandwidth")
	}
	return warnings
}

// pressureMetrics describe the back-pressure of this node's disk.
func pressureMetrics(vnodes *host.Manager) []admin.Metric {
	valve := vnodes.Valve()
	return []admin.Metric{
		gauge("disk_pressure", "1 if this node's disk has limited writes in the last 20 s, because its flushes or its commit log are behind.", oneIf(valve.Pressed())),
		counter("disk_pressure_delayed_total", "Writes that waited for the disk of this node or of another replica.", float64(valve.Delayed.Load())),
		counter("disk_pressure_refused_total", "Writes that were answered with overload because such a disk is behind.", float64(valve.Refused.Load())),
	}
}

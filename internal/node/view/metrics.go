package view

import (
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
)

func gauge(name, help string, value float64) admin.Metric {
	return admin.Metric{Name: name, Help: help, Value: value}
}

func counter(name, help string, value float64) admin.Metric {
	return admin.Metric{Name: name, Help: help, Value: value, Counter: true}
}

// oneIf is 1 for yes.
func oneIf(yes bool) float64 {
	if yes {
		return 1
	}
	return 0
}

// repairMetrics returns the read repair counters.
func repairMetrics(c dataplane.RepairCounts) []admin.Metric {
	return []admin.Metric{
		counter("read_repairs_total", "Reads whose replicas differed and were compared afterwards.", float64(c.Compared)),
		counter("read_repairs_dropped_total", "Read repairs dropped because the queue was full.", float64(c.Dropped)),
		counter("read_repairs_replicas_total", "Replicas that lacked something and got it from the others after a read.", float64(c.Brought)),
	}
}

// compareMetrics count what anti-entropy has done.
func compareMetrics(c host.CompareCounts) []admin.Metric {
	return []admin.Metric{
		counter("anti_entropy_exchanges_total", "Partitions compared with all their replicas that were up.", float64(c.Done)),
		counter("anti_entropy_failed_total", "Comparisons that failed and will be retried.", float64(c.Failed)),
		counter("anti_entropy_records_compared_total", "Records listed because hash trees differed, or for a repair.", float64(c.Compared)),
		counter("anti_entropy_records_sent_total", "Records sent because another replica lacked them or had them older.", float64(c.Sent)),
		counter("anti_entropy_records_received_total", "Records received because this node's replica lacked them or had them older.", float64(c.Received)),
		counter("anti_entropy_records_late_total", "Records rejected as older than the tombstone GC watermark.", float64(c.Late)),
		counter("anti_entropy_floors_raised_total", "Tombstone GC watermarks raised.", float64(c.Floors)),
		gauge("anti_entropy_oldest_seconds", "Time since the least recently compared partition was compared.", c.Oldest.Seconds()),
	}
}

// Metrics is a snapshot of the node's gauges.
func (v *View) Metrics() []admin.Metric {
	c, err := v.node.Cluster()
	if err != nil {
		return nil
	}
	st := c.Meta.State()
	share := ring.Shares(st.Ring)[c.Self.ID]
	up := 0
	for _, id := range c.others() {
		if c.Live.Up(id) {
			up++
		}
	}
	metrics := []admin.Metric{
		gauge("ring_epoch", "Version of the committed metadata that this node knows.", float64(st.Epoch)),
		gauge("ring_owned_partitions", "Partitions that this node owns.", float64(share.Owned)),
		gauge("ring_slots", "Replica slots that this node holds.", float64(share.Slots)),
		gauge("foreign_cluster", "1 while a node of another cluster keeps calling this one, or answers for a seed or a member.", oneIf(c.ForeignWarning() != "")),
		gauge("members", "Members of the cluster that have not left.", float64(len(c.others())+1)),
		gauge("clock_offset_seconds", "How far this node's wall clock is ahead of the members' median.", c.Clocks.Offset().Seconds()),
		gauge("peers_up", "Other members that this node can reach.", float64(up)),
		gauge("transfers_active", "Transfers under way in the cluster.", float64(len(st.Transfers))),
		gauge("raft_leader", "1 on the node that leads the raft group.", oneIf(c.Meta.Leading())),
		gauge("raft_leader_contact_seconds", "Time since this node last heard from the leader.", c.Meta.LeaderContact().Seconds()),
		gauge("slots_catching_up", "Slots of this node that answer no read yet.", float64(c.Vnodes.CatchingUp())),
		gauge("hint_stores", "Slots of other nodes for which this node keeps hints.", float64(c.Vnodes.Holding())),
		gauge("transfers_driven", "Transfers, hint deliveries and clean-ups that this node drives.", float64(len(c.Vnodes.Progress()))),
	}
	for service, n := range c.Vnodes.Followers() {
		m := gauge("followers", "Subscribers that wait for a change in the partitions that this node leads. A watcher of a bucket waits in each of them.", float64(n))
		m.Labels = map[string]string{"service": service}
		metrics = append(metrics, m)
	}
	metrics = append(metrics, raftMetrics(new(c.Meta.Figures()))...)
	metrics = append(metrics, gossipMetrics(new(c.Gossip.Figures()))...)
	metrics = append(metrics, authMetrics(c.Guard)...)
	metrics = append(metrics, httpMetrics(c.HTTP())...)
	metrics = append(metrics, requestMetrics(c.Router)...)
	metrics = append(metrics, methodMetrics(c.Router)...)
	metrics = append(metrics, c.warningMetrics()...)
	metrics = append(metrics, c.deferredMetrics()...)
	metrics = append(metrics, c.workMetrics()...)
	metrics = append(metrics, c.collection().metrics()...)
	metrics = append(metrics, c.handlerMetrics()...)
	metrics = append(metrics, c.lagMetrics()...)
	metrics = append(metrics, storageMetrics(c.Vnodes)...)
	metrics = append(metrics, c.exactMetrics()...)
	metrics = append(metrics, c.paceMetrics()...)
	metrics = append(metrics, clockMetrics(c.Clocks)...)
	metrics = append(metrics, c.tlsMetrics()...)
	metrics = append(metrics, loadMetrics(new(c.Vnodes.Load()))...)
	metrics = append(metrics, repairMetrics(c.Router.Repairs())...)
	metrics = append(metrics, compareMetrics(c.Vnodes.CompareCounts())...)
	return append(metrics, faultMetrics(c.Vnodes.FaultCounts())...)
}

// loadMetrics returns the gauges of this node's vnodes.
func loadMetrics(load *host.Load) []admin.Metric {
	return []admin.Metric{
		gauge("vnodes_open", "Vnodes that have been used since the start.", float64(load.Open)),
		gauge("vnodes_queued", "Requests and tasks that wait for a vnode.", float64(load.Queue)),
		gauge("vnodes_queued_deepest", "Length of the longest vnode queue.", float64(load.Deepest)),
		gauge("vnodes_busy", "Vnodes stuck in one request.", float64(load.Busy)),
		gauge("records", "Records of this node's slots whose files are open, with tombstones and those of timers, messages and tasks. Recent changes of a large file are estimated.", float64(load.Records)),
		gauge("records_bytes", "Keys and values of these records.", float64(load.Bytes)),
	}
}

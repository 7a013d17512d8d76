package view

import (
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/vnodes/host"
)

// raftMetrics returns this node's raft metrics.
func raftMetrics(f *metadata.Figures) []admin.Metric {
	return []admin.Metric{
		gauge("raft_voter", "1 on the nodes that vote in the raft group.", oneIf(f.Voter)),
		gauge("raft_leader_known", "1 while this node knows who leads the raft group.", oneIf(f.LeaderKnown)),
		gauge("raft_term", "Raft's term here, which every election raises.", float64(f.Term)),
		gauge("raft_last_index", "Newest entry of raft's log here.", float64(f.Last)),
		gauge("raft_commit_index", "Newest entry that is committed, as far as this node knows.", float64(f.Committed)),
		gauge("raft_applied_index", "Newest entry that the metadata here has.", float64(f.Applied)),
		gauge("raft_log_entries", "Entries that raft's log has; a snapshot has the older ones.", float64(f.Entries)),
		counter("raft_elections_total", "Times that this node has begun to stand for election.", float64(f.Elections)),
		counter("raft_leader_changes_total", "Times that this node has found a leader, after another one or none.", float64(f.Leaders)),
		counter("raft_heartbeats_failed_total", "Heartbeats of this node, as the leader, that were not answered.", float64(f.Unanswered)),
		counter("raft_appends_failed_total", "Appends to raft's log that failed, or for which the disk took too long.", float64(f.AppendsFailed)),
		counter("raft_snapshots_total", "Snapshots of the metadata that raft has taken.", float64(f.Snapshots)),
		counter("raft_restores_total", "Snapshots taken over, from the leader or at the start.", float64(f.Restores)),
		timesMetric("raft_append_seconds", "Appends to raft's log, each with its sync.", &f.Appends),
		timesMetric("raft_proposal_seconds", "From a change proposed to this node, as the leader, until it was committed and applied.", &f.Proposals),
	}
}

// timesMetric converts t to a histogram.
func timesMetric(name, help string, t *metadata.Times) admin.Metric {
	m := admin.Metric{Name: name, Help: help, Value: t.Seconds, Count: t.Count, Steps: map[float64]uint64{}}
	sum := uint64(0)
	for i := range metadata.TimesSteps {
		sum += t.Steps[i]
		m.Steps[metadata.StepLimit(i).Seconds()] = sum
	}
	return m
}

// gossipMetrics returns this node's gossip metrics.
func gossipMetrics(f *dataplane.GossipFigures) []admin.Metric {
	all := []admin.Metric{
		gauge("gossip_nodes", "Nodes that gossip takes for alive, this one included.", float64(f.Alive)),
		gauge("gossip_health", "Local health score, from 0 (answers in time) to 7.", float64(f.Health)),
		gauge("gossip_queued", "Ring announcements waiting to be broadcast.", float64(f.Queued)),
		counter("gossip_nodes_gone_total", "Nodes that have left, or were taken for dead.", float64(f.Gone)),
		counter("gossip_probes_failed_total", "Probes that got no direct or indirect answer.", float64(f.Failed)),
		counter("gossip_probes_tcp_only_total", "Probes answered by TCP and not by UDP.", float64(f.TCPOnly)),
		counter("gossip_suspected_total", "Times that others took this node for dead, or were about to.", float64(f.Suspected)),
		counter("gossip_exchanges_total", "Full state exchanges with other nodes.", float64(f.Exchanges)),
	}
	for direction, n := range map[string][2]uint64{"in": {f.PacketsIn, f.BytesIn}, "out": {f.PacketsOut, f.BytesOut}} {
		packets := counter("gossip_packets_total", "UDP packets of gossip, by direction.", float64(n[0]))
		bytes := counter("gossip_bytes_total", "Bytes of gossip UDP packets, by direction.", float64(n[1]))
		packets.Labels = map[string]string{"direction": direction}
		bytes.Labels = packets.Labels
		all = append(all, packets, bytes)
	}
	m := admin.Metric{Name: "gossip_probe_seconds", Help: "From a probe of another node to its answer, if that came at once, by UDP.", Value: f.ProbesTook, Steps: map[float64]uint64{}}
	for i, n := range f.Probes {
		m.Count += n
		if end := dataplane.BucketLimit(i); i%2 == 1 && end >= shortestStep && end < longestProbe {
			m.Steps[end.Seconds()] = m.Count
		}
	}
	return append(all, m)
}

// longestProbe bounds the probe histogram; it exceeds the UDP probe timeout.
const longestProbe = 2 * time.Second

// storageMetrics are the storage's gauges and counters.
func storageMetrics(vnodes *host.Manager) []admin.Metric {
	st, ok := vnodes.Stats()
	if !ok {
		return nil
	}
	all := []admin.Metric{
		gauge("disk_free_bytes", "Free space on the disk of the data directory.", float64(st.Space.Free)),
		gauge("disk_total_bytes", "Size of the disk of the data directory.", float64(st.Space.Total)),
		gauge("disk_low_bytes", "Free space below which no partitions move here.", float64(st.Space.Low)),
		gauge("disk_critical_bytes", "Free space below which writes are refused.", float64(st.Space.Critical)),
		gauge("disk_level", "0: there is room, 1: low, 2: critical.", float64(st.Space.Level)),
		counter("disk_refused_total", "Commands, effects, chunks and sessions refused for lack of disk space.", float64(st.Refused)),
		gauge("log_bytes", "Size of the commit log's segments.", float64(st.LogBytes)),
		gauge("log_io_uring", "1 if the commit log is written by io_uring, 0 if by plain calls, which cost more CPU: many containers allow no other.", oneIf(st.LogByRing)),
		gauge("log_failed", "1 if the commit log or the journal is lost.", oneIf(st.LogErr != nil || vnodes.JournalErr() != nil)),
		gauge("table_bytes", "Memory used by memtables.", float64(st.TableBytes)),
		gauge("store_files_open", "Files of stores that are open.", float64(st.OpenFiles)),
		counter("checkpoints_total", "Checkpoints that succeeded.", float64(st.Checkpoints)),
		counter("checkpoints_failed_total", "Checkpoints that failed.", float64(st.CheckpointsFailed)),
		counter("checkpoint_seconds_total", "Time spent in checkpoints.", st.CheckpointTime.Seconds()),
		gauge("stores_failed", "Stores that take no more writes.", float64(len(st.FailedStores))),
	}
	all = append(all, pressureMetrics(vnodes)...)
	const named = 16 // limits the number of series
	for _, f := range st.FailedStores[:min(len(st.FailedStores), named)] {
		all = append(all, admin.Metric{
			Name: "store_failed", Help: "1 for a store that takes no more writes.", Value: 1, Labels: map[string]string{"store": f.Name},
		})
	}
	return all
}

// faultMetrics count damage and what was done about it.
func faultMetrics(c host.FaultCounts) []admin.Metric {
	return []admin.Metric{
		counter("scrub_records_total", "Stored records whose checksum the scrub has verified.", float64(c.Scrubbed)),
		counter("scrub_bytes_total", "Bytes of files and log that the scrub has read.", float64(c.ScrubbedBytes)),
		counter("scrub_passes_total", "Passes of the scrub over the files.", float64(c.Passes)),
		counter("storage_damage_found_total", "Files that were found damaged.", float64(c.Found)),
		counter("storage_repairs_done_total", "Slots that were rebuilt from other replicas after damage.", float64(c.Rebuilt)),
		counter("storage_repairs_failed_total", "Attempts to rebuild a damaged slot that failed and will be retried.", float64(c.Failed)),
		gauge("storage_slots_rebuilding", "Slots that are being rebuilt and do not answer here.", float64(c.Rebuilding)),
		gauge("storage_quarantined_files", "Damaged files quarantined until their slot is rebuilt.", float64(c.Quarantined)),
	}
}

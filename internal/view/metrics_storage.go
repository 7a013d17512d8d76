package view

import (
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/vnodes/host"
)

// storageMetrics are the storage's gauges and counters.
func (c *Cluster) storageMetrics() []admin.Metric {
	st, ok := c.Vnodes.Stats()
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
		gauge("log_failed", "1 if the commit log or the journal is lost.", oneIf(st.LogErr != nil || c.Vnodes.JournalErr() != nil)),
		gauge("table_bytes", "Memory used by memtables.", float64(st.TableBytes)),
		gauge("store_files_open", "Files of stores that are open.", float64(st.OpenFiles)),
		counter("checkpoints_total", "Checkpoints that succeeded.", float64(st.Checkpoints)),
		counter("checkpoints_failed_total", "Checkpoints that failed.", float64(st.CheckpointsFailed)),
		counter("checkpoint_seconds_total", "Time spent in checkpoints.", st.CheckpointTime.Seconds()),
		gauge("stores_failed", "Stores that take no more writes.", float64(len(st.FailedStores))),
	}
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
		counter("scrub_passes_total", "Passes of the scrub over all files.", float64(c.Passes)),
		counter("storage_damage_found_total", "Files that were found damaged.", float64(c.Found)),
		counter("storage_repairs_done_total", "Slots that were rebuilt from other replicas after damage.", float64(c.Rebuilt)),
		counter("storage_repairs_failed_total", "Attempts to rebuild a damaged slot that failed and will be retried.", float64(c.Failed)),
		gauge("storage_slots_rebuilding", "Slots that are being rebuilt and do not answer here.", float64(c.Rebuilding)),
		gauge("storage_quarantined_files", "Damaged files quarantined until their slot is rebuilt.", float64(c.Quarantined)),
	}
}

package host

import (
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/restore"
)

// RestoreSieve says in which of several passes each record of one partition of a backup is restored.
type RestoreSieve = restore.Sieve

// RestorePass is one of those passes.
type RestorePass = restore.Pass

// The passes in their order. RestoreCalls begins when all partitions of all services have had the others.
const (
	RestoreRecords = restore.PassRecords
	RestoreMaps    = restore.PassMaps
	RestoreCalls   = restore.PassCalls
)

// CallOutlook says what a record of a backup will have the cluster do.
type CallOutlook = calls.Outlook

// CallCensus counts such records.
type CallCensus = calls.Census

// IsCall reports whether key belongs to a timer, a message or a task.
func IsCall(key []byte) bool { return hidden.IsCall(key) }

// MessageTarget returns the wire.ServiceID of the service that a record's message is for; false for other records.
func MessageTarget(key []byte) (service uint32, ok bool) { return hidden.TargetOf(key) }

// OutlookOf returns the outlook of any record, in a cluster whose time is now.
func OutlookOf(key, value []byte, now time.Time) CallOutlook {
	return calls.OutlookOf(key, value, now)
}

// RestoreStage is a part of the pass RestoreCalls. Each ends in all partitions before the next begins.
type RestoreStage = restore.Stage

// RestoreLastStage has timers and tasks. The stages from 0 up to it have messages, which must be restored in the order of
// their keys.
const RestoreLastStage = restore.StageOthers

// RestoreStageOf returns the stage of a record of RestoreCalls, and RestoreLastStage for any other.
func RestoreStageOf(key, value []byte) RestoreStage { return restore.StageOf(key, value) }

// PlacedByKey reports whether a record of partition p, in a ring of q partitions, needs no vnodes.Placer.
func PlacedByKey(key []byte, p ring.Partition, q int) bool {
	return hidden.Is(key) || addressedTo("", key, p, q)
}

// IsHidden reports whether key belongs to a record which the toolkit keeps for a map or a deferred call.
func IsHidden(key []byte) bool { return hidden.Is(key) }

// PlaceHidden returns the partition and key in a ring of q partitions of a hidden record, or its tombstone, that lies in
// partition from of fromQ. The key is nil if the record is dropped. r gives the positions of keys.
func PlaceHidden(key []byte, from ring.Partition, fromQ int, r *ring.Ring, q int) (ring.Partition, []byte) {
	return hidden.Place(key, from, fromQ, r, q)
}

// addressedTo reports whether a key belongs in partition p of q, in a ring with or without hash tags.
func addressedTo(bucket string, key []byte, p ring.Partition, q int) bool {
	return ring.Locate(ring.HashKey(bucket, key), q) == p || ring.Locate(ring.HashKey(bucket, ring.HashTag(bucket, key)), q) == p
}

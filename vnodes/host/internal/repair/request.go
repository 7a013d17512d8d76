package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

const (
	runsKept      = 64 // of the history
	runErrorsKept = 16 // of one run
)

// RepairRun is the progress of a requested comparison of every record of some partitions.
type RepairRun struct {
	ID         string           `json:"id"` // the same on all nodes that took a part of one request
	Node       ring.NodeID      `json:"node"`
	Partitions []ring.Partition `json:"partitions"` // to be compared
	Done       int              `json:"done"`       // partitions finished, failed ones included
	Started    time.Time        `json:"started"`
	Ended      time.Time        `json:"ended,omitzero"`
	CompareTally
	Unreached []ring.NodeID `json:"unreached,omitempty"` // replicas that were down or catching up
	Errors    []string      `json:"errors,omitempty"`    // the first few; empty if all others were compared
	Failed    int           `json:"failed"`              // partitions that were not compared with all others that are up
}

// Repair starts comparing every record of the partitions, in the background. It ignores the hash trees, which may be wrong themselves.
// Differing records that may still be in flight are compared again later.
func (ae *antiEntropy) Repair(id string, partitions []ring.Partition) {
	ae.keep(&RepairRun{ID: id, Node: ae.Node, Partitions: partitions, Started: ae.Now()})
}

// Inherit keeps the runs of a ring of q partitions, given the newest first. Those under way go on in the children.
func (ae *antiEntropy) Inherit(runs []RepairRun, q int) {
	now := ae.Rings.Ring().Q()
	for _, run := range slices.Backward(runs) {
		if parents := run.Partitions; run.Ended.IsZero() {
			run.Partitions = nil
			run.Done = run.Done * now / q
			run.Failed = run.Failed * now / q
			for _, p := range parents {
				run.Partitions = append(run.Partitions, p.Children(q, now)...)
			}
		}
		ae.keep(&run)
	}
}

// keep adds run to the history, and does what is left of it.
func (ae *antiEntropy) keep(run *RepairRun) {
	ae.mu.Lock()
	ae.runs = append(ae.runs, run)
	ae.runs = ae.runs[max(0, len(ae.runs)-runsKept):]
	ae.mu.Unlock()
	if !run.Ended.IsZero() {
		return
	}
	ae.Tasks.Go(func() {
		for _, p := range run.Partitions[run.Done:] {
			missed, tally, err := ae.repairPartition(p)
			if ae.Ctx.Err() != nil {
				return
			}
			ae.mu.Lock()
			run.note(p, missed, tally, err)
			ae.mu.Unlock()
		}
		ae.mu.Lock()
		run.Ended = ae.Now()
		ae.mu.Unlock()
	})
}

// note records the outcome for partition p.
func (r *RepairRun) note(p ring.Partition, missed []ring.NodeID, t CompareTally, err error) {
	r.Done++
	r.CompareTally.add(t)
	for _, node := range missed {
		if !slices.Contains(r.Unreached, node) {
			r.Unreached = append(r.Unreached, node)
		}
	}
	if err == nil {
		return
	}
	r.Failed++
	if len(r.Errors) < runErrorsKept {
		r.Errors = append(r.Errors, fmt.Sprintf("partition %d: %v", p, err))
	}
}

// repairPartition compares every record of p. While p is moving or a replica is catching up it
// retries, for RepairPatience at most.
func (ae *antiEntropy) repairPartition(p ring.Partition) (missed []ring.NodeID, all CompareTally, err error) {
	ctx, cancel := context.WithTimeout(ae.Ctx, ae.Wait(ae.Config.RepairPatience, roundtrip.Request*len(ae.Listed)))
	defer cancel()
	for wait := (system.Backoff{First: 100 * time.Millisecond, Limit: 2 * time.Second}); ; {
		var o compareOutcome
		err = ae.comparer.compareAll(p, &o)
		all.add(o.tally) // failed tries may have moved records too
		if err == nil && o.young > 0 {
			ae.Suspect(p)
		}
		if err == nil || errors.Is(err, errAwaitsOperator) || !wait.Sleep(ctx) {
			return o.missed, all, err
		}
	}
}

// RepairReport is what a node tells of its comparisons.
type RepairReport struct {
	Runs     []RepairRun     `json:"runs"`     // the newest first
	Compared []ComparedPlace `json:"compared"` // by partition
}

// ComparedPlace says when a node last compared its replica with all others that were up.
type ComparedPlace struct {
	Partition ring.Partition `json:"partition"`
	Node      ring.NodeID    `json:"node"`
	At        time.Time      `json:"at"`
	Floor     time.Time      `json:"floor,omitzero"` // up to which all replicas are known to have had the same
}

// Report reports what this node has compared.
func (ae *antiEntropy) Report() RepairReport {
	report := RepairReport{Runs: []RepairRun{}, Compared: []ComparedPlace{}}
	for p, at := range ae.comparer.lastCompared() {
		place := ComparedPlace{Partition: p, Node: ae.Node, At: at}
		if watermark, _ := ae.Config.GCWatermarks.Watermark(p); watermark > 0 {
			place.Floor = ae.ReadTime().Written(time.UnixMilli(int64(watermark >> 16)))
		}
		report.Compared = append(report.Compared, place)
	}
	slices.SortFunc(report.Compared, func(a, b ComparedPlace) int { return cmp.Compare(a.Partition, b.Partition) })
	ae.mu.Lock()
	defer ae.mu.Unlock()
	for _, run := range slices.Backward(ae.runs) {
		r := *run
		r.Unreached = slices.Clone(r.Unreached)
		r.Errors = slices.Clone(r.Errors)
		report.Runs = append(report.Runs, r)
	}
	return report
}

// CompareCounts are what anti-entropy has done since the manager was opened.
type CompareCounts struct {
	Done     int64         // partitions compared with all replicas that are up
	Failed   int64         // failed attempts, which are retried
	Compared int64         // records compared one by one
	Sent     int64         // records sent because another replica lacked them or had them older
	Received int64         // the other way
	Late     int64         // records not taken because they are older than their partition's watermark
	Floors   int64         // watermarks raised
	Oldest   time.Duration // longest time since a partition was last compared; 0 if none was
}

// CompareCounts reports the counters of anti-entropy.
func (ae *antiEntropy) CompareCounts() CompareCounts {
	n := &ae.comparer.counts
	c := CompareCounts{
		Done: n.done.Load(), Failed: n.failed.Load(), Compared: n.compared.Load(), Sent: n.sent.Load(),
		Received: n.received.Load(), Late: ae.slots.TooOldCount(), Floors: ae.gc.raised.Load(),
	}
	for _, at := range ae.comparer.lastCompared() {
		c.Oldest = max(c.Oldest, ae.Now().Sub(at))
	}
	return c
}

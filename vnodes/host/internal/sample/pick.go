package sample

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/services/roster"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	keymaps "github.com/ringcore/ringcore/vnodes/host/internal/maps"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// budget bounds the work of a pass.
type budget struct {
	scannedBytes int // in search of open runs
	runs         int
	copiedBytes  int           // of those
	time         time.Duration // for their replays
}

// passBudget bounds the sample of one service on one node. The scan covers about 100,000 short runs. With its rests, a pass
// that uses all its time still ends within a minute of the start.
var passBudget = budget{scannedBytes: 32 << 20, runs: 1000, copiedBytes: 64 << 20, time: 5 * time.Second}

// split returns the share of one among n partitions.
func (b budget) split(n int) budget {
	n = max(n, 1)
	return budget{scannedBytes: b.scannedBytes / n, runs: max(b.runs/n, 1), copiedBytes: b.copiedBytes / n, time: b.time / time.Duration(n)}
}

// stretchBytes is how much a scan reads before it seeks the next header, so that one long journal does not use up the budget.
const stretchBytes = 8 << 10

var headers = keymaps.NewColumn(roster.HeaderMap, roster.HeaderKey)

// run is an open run that is not held. One that is held has a warning of its own.
type run struct {
	partition     ring.Partition
	key, workflow string
	started       int64
}

// runIn returns the run whose header a record has; false unless that is worth a replay.
func runIn(v *slot.Vnode, key []byte, header *vnodes.Record) (run, bool) {
	if header.Deleted() {
		return run{}, false
	}
	head := v.Service.RunParser()(headers.Value(header))
	if state := string(head.State); state != roster.Running && state != roster.Undoing {
		return run{}, false
	}
	return run{partition: v.ID.Partition, key: string(key), workflow: string(head.Workflow), started: head.Started}, true
}

// pick returns the runs of v to replay, the most telling first. After an error it picks among those that it has found.
func pick(v *slot.Vnode, share budget) ([]run, error) {
	byWorkflow := make(map[string][]run)
	err := scanHeaders(v, share.scannedBytes, func(key []byte, header *vnodes.Record) {
		if r, open := runIn(v, key, header); open {
			byWorkflow[r.workflow] = append(byWorkflow[r.workflow], r)
		}
	})
	return mix(slices.Collect(maps.Values(byWorkflow)), share.runs), err
}

// scanHeaders visits the headers of v's runs in the order of their keys, until it has read limit bytes.
func scanHeaders(v *slot.Vnode, limit int, visit func(key []byte, header *vnodes.Record)) (err error) {
	read := 0
	for next := headers.Start(); next != nil && read < limit && err == nil; {
		from := next
		next = nil
		stretchEnd := read + stretchBytes
		err = v.Store.AscendFew(from, func(key []byte, r vnodes.Record) bool {
			if !headers.Spans(key) {
				return false
			}
			if owner, isHeader := headers.Owner(key); isHeader {
				visit(owner, &r)
			}
			read += len(key) + len(r.Value)
			if read >= stretchEnd {
				next = headers.After(key)
			}
			return next == nil
		})
	}
	return err
}

// mix takes up to limit runs from the workflows in turn, so that a busy one does not crowd out a rare one. Of each it
// takes the oldest run first, which is the likeliest to have passed a changed step, and then random ones.
func mix(workflows [][]run, limit int) (picked []run) {
	for _, runs := range workflows {
		rand.Shuffle(len(runs), func(i, j int) { runs[i], runs[j] = runs[j], runs[i] })
		oldest := slices.Index(runs, slices.MinFunc(runs, func(a, b run) int { return cmp.Compare(a.started, b.started) }))
		runs[0], runs[oldest] = runs[oldest], runs[0]
	}
	for round := 0; len(workflows) > 0 && len(picked) < limit; round++ {
		for _, runs := range workflows {
			picked = append(picked, runs[round])
		}
		workflows = slices.DeleteFunc(workflows, func(runs []run) bool { return len(runs) == round+1 })
	}
	return picked[:min(len(picked), limit)]
}

package slot

import (
	"bytes"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/services/roster"
	"github.com/ringcore/ringcore/internal/services/txstate"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/maps"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/storage"
)

const (
	// The partitions of a service share these roster.Limits evenly.
	rosterBytes   = 64 << 20
	rosterLookups = 1 << 18
	// rosterCompleted holds for each partition. A quarter of it fills a page of the console.
	rosterCompleted = 128

	// rosterStepBytes is how much one step of a scan reads, while callers wait.
	rosterStepBytes = 256 << 10
	// rosterPatience is how long a listing waits for the scan. Its caller gives up on a replica that is silent for 10 s.
	rosterPatience = 5 * time.Second
)

var runHeaders = maps.NewColumn(roster.HeaderMap, roster.HeaderKey)

// runIndex keeps the roster of a vnode with workflows.
//
// A scan fills the roster in steps, which run on the worker between appends. So each header counts once: a write behind
// the scan goes to the roster, and one ahead of it is left to the scan. The first write takes one step, which is all that
// a new partition needs. Only listings take further ones, so a node that starts does not read its runs.
type runIndex struct {
	v     *Vnode
	parse roster.Parser
	wrong atomic.Bool // the records may differ from what the roster was told

	// Worker only.
	retrying *calls.Retrying // nil until a listing needs it
	runs     *roster.Roster  // nil before the first step
	next     []byte          // where the scan goes on; nil once it has ended
	headers  []int           // see lastHeaders
}

// ObserveRuns is for Table.Register.
func ObserveRuns(v *Vnode) Observer {
	parse := v.Service.RunParser()
	if parse == nil || v.ID.Fallback != "" {
		return Observer{}
	}
	x := &runIndex{v: v, parse: parse}
	installing := func(storage.Store) error {
		x.wrong.Store(true)
		return nil
	}
	return Observer{State: x, BeforeAppend: x.beforeAppend, BeforeInstall: installing}
}

func (x *runIndex) begin() {
	partitions := x.v.Service.Partitions
	x.wrong.Store(false)
	x.runs = roster.New(roster.Limits{Bytes: rosterBytes / partitions, Completed: rosterCompleted, Lookups: rosterLookups / partitions})
	x.next = runHeaders.Start()
	x.retrying = nil
}

// distrustAfter has the next listing begin anew, unless err is nil. That listing reports an error which lasts.
func (x *runIndex) distrustAfter(err error) {
	if err != nil {
		x.wrong.Store(true)
	}
}

// step continues the scan.
func (x *runIndex) step() error {
	from := x.next
	x.next = nil
	read := 0
	return x.scanLatest(from, func(key []byte, r vnodes.Record) bool {
		if !runHeaders.Spans(key) {
			return false
		}
		if owner, isHeader := runHeaders.Owner(key); isHeader && !r.Deleted() {
			x.runs.Add(owner, x.parse(runHeaders.Value(&r)))
		}
		read += len(key) + len(r.Value)
		if read >= rosterStepBytes {
			x.next = runHeaders.After(key)
		}
		return x.next == nil
	})
}

func (x *runIndex) scanLatest(from []byte, fn func([]byte, vnodes.Record) bool) error {
	st, err := x.v.Store.Inner()
	if st == nil {
		return err
	}
	return x.v.Store.Notice(storage.Scan(st, from, storage.ScanOptions{Latest: true}, fn))
}

func (x *runIndex) beforeAppend(writes []storage.Write, done func(error)) func(error) {
	if x.retrying != nil {
		for i := range writes {
			x.retrying.Note(writes[i].Key, &writes[i].Record)
		}
	}
	headers := x.lastHeaders(writes)
	if len(headers) == 0 && x.retrying == nil {
		return done
	}
	if x.runs == nil {
		x.begin()
		x.distrustAfter(x.step())
	}
	for _, i := range headers {
		scanned := x.next == nil || bytes.Compare(writes[i].Key, x.next) < 0
		if scanned && !x.wrong.Load() {
			x.note(&writes[i])
		}
	}
	return func(err error) {
		x.distrustAfter(err)
		done(err)
	}
}

// lastHeaders returns the index of the last write of each header, valid until its next call. The store will never show
// the earlier ones, so the roster must not count them.
func (x *runIndex) lastHeaders(writes []storage.Write) []int {
	x.headers = x.headers[:0]
	for i := len(writes) - 1; i >= 0; i-- {
		if _, isHeader := runHeaders.Owner(writes[i].Key); isHeader {
			x.headers = append(x.headers, i)
		}
	}
	slices.SortStableFunc(x.headers, func(a, b int) int { return bytes.Compare(writes[a].Key, writes[b].Key) })
	return slices.CompactFunc(x.headers, func(a, b int) bool { return bytes.Equal(writes[a].Key, writes[b].Key) })
}

// note tells the roster of a header that is about to be written.
func (x *runIndex) note(w *storage.Write) {
	owner, _ := runHeaders.Owner(w.Key)
	stored := func() (roster.Head, bool) {
		r, found, err := x.v.Store.Latest(w.Key)
		x.distrustAfter(err)
		if !found || r.Deleted() {
			return roster.Head{}, false
		}
		return x.parse(runHeaders.Value(&r)), true
	}
	if w.Record.Deleted() {
		x.runs.Remove(owner, stored)
		return
	}
	if head := x.parse(runHeaders.Value(&w.Record)); !x.runs.Lists(owner, head) {
		x.runs.Remove(owner, stored)
		x.runs.Add(owner, head)
	}
}

// selectRuns finishes the scan, and asks the roster. If that takes too long, or the worker is overloaded, this listing does
// without the roster, and the next one continues the scan.
func (x *runIndex) selectRuns(ctx context.Context, q *roster.Query) (*roster.Selection, error) {
	var selection *roster.Selection
	var failed error
	answered := false
	advance := func(Turn) {
		stale := x.runs == nil || x.next == nil && x.runs.Stale(q)
		if stale || x.wrong.Load() {
			x.begin()
		}
		if x.retrying == nil {
			x.retrying = calls.NewRetrying()
		}
		if x.next != nil {
			failed = x.step()
		} else if !x.retrying.Filled() {
			failed = x.retrying.Fill(x.scanLatest, rosterStepBytes)
		}
		x.distrustAfter(failed)
		answered = failed != nil || x.next == nil && x.retrying.Filled()
		if answered && failed == nil {
			selection = x.runs.Select(q, x.retrying.Keys())
		}
	}
	patient, cancel := context.WithTimeout(ctx, rosterPatience)
	defer cancel()
	for !answered {
		if err := x.v.Await(patient, advance); err != nil {
			return nil, ctx.Err()
		}
	}
	return selection, failed
}

// SelectRuns implements txstate.Runs.
func (t *coverTx) SelectRuns(q *roster.Query) (*roster.Selection, error) {
	x := StateOf[runIndex](t.v)
	if x == nil {
		return nil, nil
	}
	return x.selectRuns(t.ctx, q)
}

// ScanRuns implements txstate.Runs. It runs beside the worker, so commands go on.
func (t *coverTx) ScanRuns(from []byte, wanted func(header []byte) bool, visit func(key []byte, wanted bool) bool) error {
	return runHeaders.Select(t, from, wanted, visit)
}

// FailingTask implements txstate.Runs.
func (t *coverTx) FailingTask(key []byte, name string) (*txstate.Failing, error) {
	return t.calls().FailingTask(hidden.Owner{Key: key}, name)
}

// FailingTask implements txstate.Runs.
func (t *commandTx) FailingTask(key []byte, name string) (task *txstate.Failing, err error) {
	err = t.withCalls(func(store calls.Store) error {
		task, err = store.FailingTask(hidden.Owner{Key: key}, name)
		return err
	})
	return task, err
}

// Other calls than coverage calls learn nothing else from txstate.Runs. They may hold the worker, which the roster needs.

func (*txn) SelectRuns(*roster.Query) (*roster.Selection, error) { return nil, nil }

func (*txn) ScanRuns([]byte, func([]byte) bool, func([]byte, bool) bool) error { return nil }

func (*txn) FailingTask([]byte, string) (*txstate.Failing, error) { return nil, nil }

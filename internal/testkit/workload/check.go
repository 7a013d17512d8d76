package workload

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// convergence is the bound of guarantee 12: a round of anti-entropy begins within ten minutes, is spread over nine,
// and has one to spare.
const convergence = 20 * time.Minute

// Check stops the load, reads all that it has written, and checks the histories. All faults must have ended, and all
// members must be up. A failure names the calls that show it, and a file with all calls.
func (l *Load) Check() {
	l.t.Helper()
	l.Stop()
	defer l.keepHistory(l.t.Failed())
	for _, w := range l.workloads {
		if s := l.Since(0)[w.kind]; s.Written == 0 {
			l.t.Errorf("%s: no write has succeeded in %d calls. %s", w.kind, s.Calls, s.FirstError)
		}
	}
	testcluster.Eventually(l.t, "no transaction holds a lock", l.unlocked)
	if l.seed%4 == 0 && l.target.Servers()[0].Node != nil {
		l.awaitEqualReplicas() // without the help of read repair, which may take minutes
	}
	for _, w := range l.workloads {
		if err := l.readLast(w); err != nil {
			l.t.Fatal(err)
		}
		if w.kind == Watcher {
			l.finishFeed(w)
		}
		l.judge(w)
	}
	if !l.t.Failed() {
		l.awaitEqualReplicas()
	}
}

// Verdict is for a test that weighs the faults of each kind by itself. It stops the load, and reads all that a kind other than
// Watcher has written. It returns what cannot be read, and the first violation among the answers. The cluster may have been
// replaced by another with its data.
func (l *Load) Verdict(kind Kind) (unreadable, wrong error) {
	l.t.Helper()
	l.Stop()
	l.openClients()
	w := l.workloads[slices.IndexFunc(l.workloads, func(w *workload) bool { return w.kind == kind })]
	return l.readLast(w), w.violation()
}

func (l *Load) readLast(w *workload) error {
	l.t.Helper()
	for i, o := range w.objects {
		c := l.newCaller(w, o, l.seed+uint64(i))
		if err := testcluster.TryWithin(l.t, time.Minute, "the last read of "+o.name, func() error { return c.readAll().Err() }); err != nil {
			return err
		}
	}
	return nil
}

// finishFeed reads the feed until it has all that it must have, or for ten seconds.
func (l *Load) finishFeed(w *workload) {
	l.t.Helper()
	for range 50 {
		l.readFeed(w, nil, 200*time.Millisecond)
		if !slices.ContainsFunc(w.objects, func(o *object) bool { return w.check(o) != nil }) {
			break
		}
	}
	if err := l.watcher.err; err != nil {
		l.t.Errorf("%s: %v", w.kind, err)
	}
}

// judge fails the test with the first violation of a workload.
func (l *Load) judge(w *workload) {
	l.t.Helper()
	if err := w.violation(); err != nil {
		l.t.Error(err)
	}
}

func (w *workload) violation() error {
	var violations []error
	for _, o := range w.objects {
		if err := w.check(o); err != nil {
			violations = append(violations, fmt.Errorf("%s: %w", o.name, err))
		}
	}
	if len(violations) == 0 {
		return nil
	}
	return fmt.Errorf("%d of %d objects are wrong. %w", len(violations), len(w.objects), violations[0])
}

// unlocked returns an error if a partition has locks of transactions. Of other processes only the last reads tell.
func (l *Load) unlocked() error {
	for _, s := range l.target.Servers() {
		if s.Node == nil {
			continue
		}
		probe := &host.Probe{Service: wire.ServiceID(codec.Service), Key: []byte(codec.LockTableKey)}
		if left := probe.Values(s.Node.Parts().Vnodes); len(left) > 0 {
			return fmt.Errorf("%s has locks in %d partitions", s.Name, len(left))
		}
	}
	return nil
}

func (l *Load) awaitEqualReplicas() {
	l.t.Helper()
	var left []func() error
	for _, w := range l.workloads {
		for _, o := range w.objects {
			for _, key := range o.keys {
				left = append(left, func() error { return l.replicasEqual(w, key) })
			}
		}
	}
	testcluster.Within(l.t, convergence, "all replicas are equal", func() error {
		for ; len(left) > 0; left = left[1:] {
			if err := left[0](); err != nil {
				return err
			}
		}
		return nil
	})
}

func (l *Load) replicasEqual(w *workload, key string) error {
	view, err := l.explain(w.spec, key)
	if err == nil && !view.Agree {
		err = fmt.Errorf("%s: %s", key, view.Verdict)
	}
	return err
}

// CheckRestored checks a backup that began at from and ended at to, and that was restored into the cluster of n.
// Each key must be as a read during the backup could have found it (guarantee 36). Call it after Check.
func (l *Load) CheckRestored(from, to Mark, n *node.Node) {
	l.t.Helper()
	defer l.keepHistory(l.t.Failed())
	for _, w := range l.workloads {
		if !w.backedUp {
			continue
		}
		d := *w.readers[slices.IndexFunc(w.readers, func(d *door) bool { return d.via == viaEmbedding })]
		d.name = "the restored backup"
		for _, o := range w.objects {
			r := &request{Server: Server{Node: n}, load: l, bucket: w.bucket, service: string(w.kind), steps: l.newCaller(w, o, 0).each(get, o.keys)}
			call := &Call{Kind: w.kind, Began: time.Duration(from), Ended: time.Duration(to), door: &d, steps: r.steps, done: true}
			testcluster.Eventually(l.t, "the read of the restored "+o.name, func() error {
				call.replies = r.send(&d)
				return call.Err()
			})
			o.calls = append(o.calls, call)
		}
		l.judge(w)
	}
}

// keepHistory writes all calls to a file if the test has failed, unless it had before.
func (l *Load) keepHistory(failedBefore bool) {
	l.t.Helper()
	if failedBefore || !l.t.Failed() {
		return
	}
	var b strings.Builder
	for _, w := range l.workloads {
		for _, o := range w.objects {
			fmt.Fprintf(&b, "\n%s\n", o.name)
			for _, c := range o.calls {
				fmt.Fprintln(&b, c)
			}
			if len(o.changes) > 0 {
				fmt.Fprintln(&b, "feed:", o.changes)
			}
		}
	}
	l.t.Logf("all calls, in seconds since the load began: %s", bubble.Keep("history", b.String()))
}

// Mark is a moment of a Load. The zero Mark is its start.
type Mark time.Duration

// Mark returns the present moment.
func (l *Load) Mark() Mark { return Mark(time.Since(l.began)) }

// Stats sums up calls by kind.
type Stats map[Kind]KindStats

// KindStats sums up the calls of a kind.
type KindStats struct {
	Calls   int
	Written int            // calls that write and have succeeded
	Errors  map[string]int // by code; "connection" for the errors that have none
	Longest time.Duration  // a call in progress counts with its time so far

	Slowest, FirstError string // the slowest call and the first that failed, for a message
}

// A Filter selects calls.
type Filter func(*Call) bool

// Reads selects the calls that write nothing.
func Reads(c *Call) bool { return !c.Writes() }

// NotAt leaves out the calls that asked one of the nodes directly: embedded, by RESP or by HTTP.
func NotAt(nodes ...*node.Node) Filter {
	return func(c *Call) bool {
		return !slices.ContainsFunc(nodes, func(n *node.Node) bool { return n.Name() == c.Node })
	}
}

// Since sums up the calls that have begun since m and pass all filters.
func (l *Load) Since(m Mark, filters ...Filter) Stats {
	l.mu.Lock()
	defer l.mu.Unlock()
	stats := Stats{}
	for _, c := range l.calls {
		if c.Began < time.Duration(m) || slices.ContainsFunc(filters, func(keep Filter) bool { return !keep(c) }) {
			continue
		}
		s := stats[c.Kind]
		took := c.Ended - c.Began
		if !c.done {
			took = time.Since(l.began) - c.Began
		}
		s.Calls++
		if took > s.Longest {
			s.Longest = took
			s.Slowest = c.String()
		}
		if err := c.Err(); err != nil {
			if s.Errors == nil {
				s.Errors = map[string]int{}
				s.FirstError = c.String()
			}
			s.Errors[codeName(err)]++
		} else if c.done && c.Writes() {
			s.Written++
		}
		stats[c.Kind] = s
	}
	return stats
}

func codeName(err error) string {
	if e, ok := errors.AsType[*wire.Error](err); ok {
		return e.Code.String()
	}
	return "connection"
}

// NotRedis selects the calls of other protocols than RESP.
func NotRedis(c *Call) bool { return !strings.HasPrefix(c.door.name, "RESP") }

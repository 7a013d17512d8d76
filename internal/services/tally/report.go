package tally

import (
	"maps"
	"slices"
	"time"
)

// Report is a node's share of the figures. Those of all nodes add up.
type Report struct {
	Methods []*MethodReport    `json:"methods,omitempty"`
	Stuck   []StuckRuns        `json:"stuck,omitempty"`
	Backlog map[string]float64 `json:"backlog,omitempty"` // by service, the highest Stock.Backlog
}

// StuckRuns counts the runs that need an operator for one cause.
type StuckRuns struct {
	Cause
	Runs int64 `json:"runs"`
}

// MethodReport is the state of one method.
type MethodReport struct {
	MethodID
	Tries Tries `json:"-"`

	Waiting  int64         `json:"waiting,omitempty"`
	Growth   int64         `json:"growth,omitempty"`    // of Waiting, in the last minute or two
	Oldest   time.Duration `json:"oldest_ns,omitempty"` // for how long a waiting call has been due
	Retrying int64         `json:"retrying,omitempty"`
	Failing  time.Duration `json:"failing_ns,omitempty"` // for how long it has kept failing; 0 if it does not
	Error    string        `json:"error,omitempty"`      // of a recent try, while it is Failing

	// NewestError and the next field describe the youngest failure, such as a new outage. Error describes the oldest, which
	// may be one bad call.
	NewestError string        `json:"newest_error,omitempty"`
	NewestAge   time.Duration `json:"newest_age_ns,omitempty"`
}

// Add adds the share of another slot or node, apart from its Tries.
func (r *MethodReport) Add(share *MethodReport) {
	r.Waiting += share.Waiting
	r.Growth += share.Growth
	r.Oldest = max(r.Oldest, share.Oldest)
	r.Retrying += share.Retrying
	if share.Failing > r.Failing {
		r.Failing = share.Failing
		r.Error = share.Error
	}
	younger := r.NewestError == "" || share.NewestAge < r.NewestAge
	if share.NewestError != "" && younger {
		r.NewestError = share.NewestError
		r.NewestAge = share.NewestAge
	}
}

// Report returns all methods and causes that the node has met, in no order.
func (b *Board) Report() Report {
	b.mu.RLock()
	sources := slices.Collect(maps.Keys(b.sources))
	known := slices.Collect(maps.Values(b.methods.all))
	causes := slices.Collect(maps.Keys(b.causes.all))
	b.mu.RUnlock()

	sum := total{methods: make(map[*Method]*MethodReport), stuck: make(map[Cause]int64), backlog: make(map[string]float64)}
	for _, s := range sources {
		if s.reports() {
			sum.add(s)
		}
	}
	r := Report{Backlog: sum.backlog}
	for _, m := range known {
		r.Methods = append(r.Methods, sum.of(m))
	}
	for _, c := range causes {
		r.Stuck = append(r.Stuck, StuckRuns{c, sum.stuck[c]})
	}
	return r
}

// total adds up the stocks of a node's slots.
type total struct {
	methods map[*Method]*MethodReport
	stuck   map[Cause]int64
	backlog map[string]float64
}

func (t *total) of(m *Method) *MethodReport {
	if t.methods[m] == nil {
		t.methods[m] = m.report(time.Now())
	}
	return t.methods[m]
}

func (t *total) add(s *Source) {
	latest, base := s.read()
	t.backlog[s.service] = max(t.backlog[s.service], latest.Backlog)
	for c, runs := range latest.stuck {
		t.stuck[c] += runs
	}
	for m, q := range latest.queues {
		t.of(m).Add(q.report(latest.at))
	}
	for m, q := range base.queues {
		t.of(m).Growth -= q.waiting
	}
}

func (q *queue) report(now time.Time) *MethodReport {
	r := &MethodReport{Waiting: q.waiting, Growth: q.waiting, Retrying: q.retrying}
	if q.waiting > 0 {
		r.Oldest = now.Sub(q.firstDue)
	}
	if q.newestText != "" {
		r.NewestError = printable(q.newestText, maxError)
		r.NewestAge = now.Sub(q.newestSince)
	}
	if !q.failingAt.IsZero() && !now.Before(q.failingAt) {
		r.Failing = now.Sub(q.failingSince)
		r.Error = printable(q.text, maxError)
	}
	return r
}

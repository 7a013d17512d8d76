package view

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/host"
)

// methodID names a method. A command and a query may have the same name.
type methodID struct{ Service, Name, Kind string }

// methodCounts count the calls of a method.
type methodCounts struct {
	Codes     map[string]uint64              `json:"codes"` // declared errors by their own codes
	Latencies [dataplane.MeterBuckets]uint64 `json:"latencies"`
	seconds   float64
}

// methodReading is the counts of all methods since the node's start.
type methodReading struct {
	at     time.Time
	counts map[methodID]methodCounts
}

func readMethods(r *dataplane.Router) methodReading {
	reading := methodReading{time.Now(), make(map[methodID]methodCounts)}
	for _, m := range r.Methods() {
		counts := methodCounts{make(map[string]uint64), m.Buckets, m.Seconds}
		for code, n := range m.Codes {
			counts.Codes[code.String()] += n
		}
		for declared, n := range m.Declared {
			counts.Codes[declared.Code] += n
		}
		reading.counts[methodID{m.Service, m.Method, kindOf(m.Query)}] = counts
	}
	return reading
}

func kindOf(query bool) string {
	if query {
		return "query"
	}
	return "command"
}

// methodMetrics returns the counts and latencies of the methods that have been called.
func methodMetrics(router *dataplane.Router) (all []admin.Metric) {
	for id, counts := range readMethods(router).counts {
		labels := map[string]string{"service": id.Service, "method": id.Name, "kind": id.Kind}
		for code, n := range counts.Codes {
			m := counter("method_calls_total", "Client calls of a service's method, by result code or the service's own error code.", float64(n))
			m.Labels = maps.Clone(labels)
			m.Labels["code"] = code
			all = append(all, m)
		}
		if len(counts.Codes) > 0 {
			all = append(all, latencies("method_call_seconds", "Latency of client calls of a service's method.", labels, counts.seconds, &counts.Latencies))
		}
	}
	return all
}

// activityReport is a member's share of an admin.ActivityView.
type activityReport struct {
	Seconds  float64             `json:"seconds"` // that the counts cover
	Methods  []methodReport      `json:"methods"`
	Deferred host.DeferredStatus `json:"deferred"`

	PausedAtStart bool `json:"paused_at_start,omitempty"`

	Remote remoteReport `json:"remote,omitzero"`
}

type methodReport struct {
	methodID
	methodCounts
}

// ownActivity reports the last minute of a service on this node.
func (c *Cluster) ownActivity(service string) activityReport {
	before := c.traffic.oldestReading()
	now := readMethods(c.Router)
	report := activityReport{Seconds: max(now.at.Sub(before.at).Seconds(), 1)}
	report.PausedAtStart = slices.Contains(c.PausedAtStart(), service)
	report.Remote = c.ownRemote().ofService(service)
	for id, counts := range now.counts {
		if id.Service != service {
			continue
		}
		old := before.counts[id]
		for code, n := range old.Codes {
			counts.Codes[code] -= n
		}
		for i, n := range old.Latencies {
			counts.Latencies[i] -= n
		}
		report.Methods = append(report.Methods, methodReport{id, counts})
	}
	for _, d := range c.Vnodes.Deferred() {
		if d.Service == service {
			report.Deferred = d
		}
	}
	return report
}

// Activity adds up the members' figures of a service.
func (v *View) Activity(ctx context.Context, service string) (view admin.ActivityView, err error) {
	c, members, err := SelectMembers(v.node, "")
	if err != nil {
		return view, err
	}
	if _, known := c.Known().Service(service); !known {
		return view, NoService(service)
	}
	var reports map[string]activityReport
	reports, view.Silent = AskMembers[activityReport](ctx, v.Report, c, members, Question{What: "activity", Service: service})
	sums := make(map[methodID]*methodSum)
	var startedPaused []string
	var remote remoteReport
	for name, r := range reports {
		remote.add(r.Remote)
		if r.PausedAtStart {
			startedPaused = append(startedPaused, name)
		}
		d := &r.Deferred
		view.Timers += d.Timers
		view.Messages += d.Messages
		view.Tasks += d.Tasks
		view.Parked += d.Parked
		view.OverdueMS = max(view.OverdueMS, d.Overdue.Milliseconds())
		view.BacklogMS = max(view.BacklogMS, d.Backlog.Milliseconds())
		for i := range r.Methods {
			m := &r.Methods[i]
			if sums[m.methodID] == nil {
				sums[m.methodID] = &methodSum{MethodActivity: admin.MethodActivity{Name: m.Name, Kind: m.Kind, Errors: make(map[string]uint64)}}
			}
			sums[m.methodID].add(&m.methodCounts, r.Seconds)
		}
	}
	now := c.Clocks.Now().UTC()
	view.Workers = remote.workerViews(now)
	view.Unserved = remote.unservedViews(now)
	if pause := c.Pause(service, startedPaused); pause.Paused {
		view.Pause = &pause
	}
	for _, sum := range sums {
		sum.P50US = percentile(new(counters), &sum.all, 0.5).Microseconds()
		sum.P99US = percentile(new(counters), &sum.all, 0.99).Microseconds()
		view.Methods = append(view.Methods, sum.MethodActivity)
	}
	slices.SortFunc(view.Methods, func(a, b admin.MethodActivity) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Kind, b.Kind))
	})
	return view, nil
}

// methodSum adds up the members' counts of a method.
type methodSum struct {
	admin.MethodActivity
	all counters
}

func (s *methodSum) add(counts *methodCounts, seconds float64) {
	for code, n := range counts.Codes {
		s.PerS += float64(n) / seconds
		if n > 0 && code != wire.OK.String() {
			s.ErrorsPerS += float64(n) / seconds
			s.Errors[code] += n
		}
	}
	for i, n := range counts.Latencies {
		s.all.latencies[i] += n
	}
}

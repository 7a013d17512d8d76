package view

import (
	"maps"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/services/tally"
)

// workMetrics returns the metrics of deferred calls by method, and of runs.
func (c *Cluster) workMetrics() (all []admin.Metric) {
	remote := c.Vnodes.RemoteTasks()
	for _, k := range remote { // an autoscaler needs their series from the start, also while they are 0
		c.Tally.Method(k.Service, "task", []byte(k.Task))
	}
	work := c.Tally.Report()
	for _, m := range work.Methods {
		all = append(all, deferredMethodMetrics(m)...)
	}
	for _, s := range work.Stuck {
		m := gauge("workflow_runs_stuck", "Runs that need an operator: they have failed because a method ran out of tries, or are held.", float64(s.Runs))
		m.Labels = map[string]string{"service": s.Service, "workflow": s.Workflow, "state": s.State, "method": s.Method}
		all = append(all, m)
	}
	for _, svc := range c.Vnodes.Services() {
		m := gauge("deferred_backlog_ratio", "How full the fullest partition's backlog is. At 1 it refuses new work.", work.Backlog[svc.Name])
		m.Labels = map[string]string{"service": svc.Name}
		all = append(all, m)
	}
	for kind, losses := range c.Vnodes.MemoryLosses() {
		m := counter("memory_losses_total", "Times that a vnode with WhileLeading has lost its memory without having resigned.", float64(losses))
		m.Labels = map[string]string{"service": kind.Service, "cause": string(kind.Cause)}
		all = append(all, m)
	}
	all = append(all, c.ownRemote().metrics(remote)...)
	return append(all, runMetrics(c.Tally.Runs())...)
}

// usualOutcomes have a series from a workflow's first ended run on, since Prometheus sees no increase in a new series.
var usualOutcomes = []string{"completed", "failed", "exhausted", "canceled", "timed_out"}

func runMetrics(counted map[tally.Outcome]uint64) (all []admin.Metric) {
	shown := maps.Clone(counted)
	for o := range counted {
		for _, name := range usualOutcomes {
			o.Name = name
			shown[o] = counted[o]
		}
	}
	for o, runs := range shown {
		m := counter("workflow_runs_total", "Runs that have ended, by outcome.", float64(runs))
		m.Labels = map[string]string{"service": o.Service, "workflow": o.Workflow, "outcome": o.Name}
		all = append(all, m)
	}
	return all
}

func deferredMethodMetrics(r *tally.MethodReport) []admin.Metric {
	took := admin.Metric{Name: "deferred_try_seconds", Help: "Duration of the tries of timers, messages and tasks.", Value: r.Tries.Seconds, Steps: map[float64]uint64{}}
	for i, n := range r.Tries.Took {
		took.Count += n
		if i < len(tally.Bounds) {
			took.Steps[tally.Bounds[i].Seconds()] = took.Count
		}
	}
	all := []admin.Metric{
		took,
		gauge("deferred_waiting", "Calls that are due and have not begun.", float64(r.Waiting)),
		gauge("deferred_oldest_seconds", "For how long the oldest waiting call has been due.", r.Oldest.Seconds()),
		gauge("deferred_retrying", "Calls that have failed and have tries left, without the items of batches.", float64(r.Retrying)),
		gauge("deferred_failing_seconds", "For how long the method has kept failing; 0 if it does not.", r.Failing.Seconds()),
	}
	labels := map[string]string{"service": r.Service, "kind": r.Kind, "method": r.Name}
	for i := range all {
		all[i].Labels = labels
	}
	for result, n := range r.Tries.Results {
		m := counter("deferred_tries_total", "Tries of timers, messages and tasks, by result.", float64(n))
		m.Labels = maps.Clone(labels)
		m.Labels["result"] = tally.Result(result).String()
		all = append(all, m)
	}
	return all
}

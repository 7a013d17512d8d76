package view

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/services/tally"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Status warns from these values on, as deploy/alerts.yaml does.
const (
	longWait    = 2 * time.Minute // of the oldest call in a queue that grows
	halfBacklog = 0.5
)

// workWarnings name the runs that need an operator, the methods that keep failing or fall behind, and the backlogs that
// fill up.
func workWarnings(nodes map[ring.NodeID]nodeStatus, paused []admin.PauseView) (warnings []admin.Finding) {
	methods := make(map[tally.MethodID]tally.MethodReport)
	stuck := make(map[tally.Cause]int64)
	backlog := make(map[string]float64)
	for _, id := range slices.Sorted(maps.Keys(nodes)) {
		work := nodes[id].Work
		for _, share := range work.Methods {
			sum := methods[share.MethodID]
			sum.Add(share)
			methods[share.MethodID] = sum
		}
		for _, share := range work.Stuck {
			stuck[share.Cause] += share.Runs
		}
		for service, used := range work.Backlog {
			backlog[service] = max(backlog[service], used)
		}
	}
	for id, m := range methods {
		if m.Failing > 0 {
			warnings = append(warnings, warningOf("failing", id.Service, failingWarning(id, &m)))
		}
		if m.Growth > 0 && m.Oldest > longWait && !isPaused(paused, id.Service) {
			warnings = append(warnings, warningOf("queue", id.Service, queueWarning(id, &m)))
		}
	}
	for cause, runs := range stuck {
		if runs > 0 {
			warnings = append(warnings, warningOf("runs", cause.Service, stuckWarning(cause, runs)))
		}
	}
	for service, used := range backlog {
		if used >= halfBacklog {
			warnings = append(warnings, warningOf("backlog", service, fmt.Sprintf("service %s: a partition's backlog of timers, messages and tasks is %.0f%% full, and new work is refused when it is full. "+
				"See what fills it with ringcore service pending %[1]s and ringcore service parked %[1]s", service, 100*used)))
		}
	}
	return warnings
}

func isPaused(paused []admin.PauseView, service string) bool {
	return slices.ContainsFunc(paused, func(p admin.PauseView) bool { return p.Service == service })
}

func kindAndName(id tally.MethodID) string { return strings.TrimSpace(id.Kind + " " + id.Name) }

func failingWarning(id tally.MethodID, m *tally.MethodReport) string {
	cause := m.Error
	if m.NewestError != "" && m.NewestError != m.Error {
		cause += ". The newest failing call has another error: " + m.NewestError
	}
	return fmt.Sprintf("service %s: the %s keeps failing, for %v now: %s. Fix the cause, and the calls that have tries left go on by themselves. "+
		"ringcore service pending %[1]s lists them (%[5]d), and also lists the items of batches that wait for a retry",
		id.Service, kindAndName(id), m.Failing.Round(time.Second), cause, m.Retrying)
}

func queueWarning(id tally.MethodID, m *tally.MethodReport) string {
	advice := "Start less work, make the handler faster, or add nodes"
	if id.Kind == "task" {
		advice = "Start less work, raise the task's AtOnce, or add nodes. For a remote task, add workers"
	}
	return fmt.Sprintf("service %s: the queue of the %s grows: %d calls wait, the oldest for %v. %s", id.Service, kindAndName(id), m.Waiting, m.Oldest.Round(time.Second), advice)
}

func stuckWarning(c tally.Cause, runs int64) string {
	what := "have failed"
	if c.State == tally.RunHeld {
		what = "are held"
	}
	if c.Method == "" {
		return fmt.Sprintf("service %s: runs of %s %s (%d). See why with ringcore workflow list %[1]s --state %[5]s", c.Service, c.Workflow, what, runs, c.State)
	}
	return fmt.Sprintf("service %s: runs of %s %s because %s ran out of tries (%d). Fix the cause, then run ringcore workflow retry %[1]s --state %[6]s. "+
		"A task with Retry: typed.Retry{For: typed.Forever} waits out an outage instead",
		c.Service, c.Workflow, what, c.Method, runs, c.State)
}

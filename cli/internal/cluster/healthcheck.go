package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
)

// health is the answer to check: the cluster's state in one word, as monitors know them.
type health struct {
	State     string   `json:"state"` // ok, warning, critical or unknown
	Reasons   []string `json:"reasons"`
	Members   int      `json:"members"`
	Up        int      `json:"up"`
	Transfers int      `json:"transfers"` // active and waiting
	Hints     int64    `json:"hints"`     // records on their way to their owners

	Findings []admin.Finding `json:"findings,omitempty"` // also those that leave the state ok
}

// The exit codes of monitoring plug-ins, which are not ours.
var pluginCodes = map[string]int{"ok": 0, "warning": 1, "critical": 2, "unknown": 3}

func (a *app) checkCommand() *cobra.Command {
	var format string
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Report the cluster's health in one line, for monitoring",
		Long: "Report the cluster's health and any problems in one line. The result is critical if data cannot be read or\n" +
			"written with a majority, or if there is no raft leader. It is a warning if a node or replicas are missing,\n" +
			"if timers are overdue or paused, or if the archive is late or cannot be restored.\n\n" +
			"The exit code is 0 if all is well, else 3, or 4 if no node can be reached. With --format nagios it is that of\n" +
			"a monitoring plug-in: 0 ok, 1 warning, 2 critical, 3 unknown. That format also reports every warning of the\n" +
			"status, such as an expiring certificate, parked calls or held runs.",
		Example: "  ringcore check\n  ringcore check --format nagios --endpoint http://10.0.0.1:7402,http://10.0.0.2:7402",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if format != "text" && format != "nagios" {
				return base.Usagef("pass --format text or nagios; for JSON, -o json", "unknown format %q", format)
			}
			var s admin.StatusView
			err := a.Get(cmd.Context(), "/v1/cluster/status", nil, &s)
			compareClock(&s, time.Now())
			h := withClockDoubts(healthOf(&s), &s)
			if format == "nagios" {
				h.addWarnings()
			}
			if err != nil && format == "nagios" {
				h = health{State: "unknown", Reasons: []string{err.Error()}}
				err = nil
			}
			if err != nil {
				return err
			}
			if err := a.Print(h, func() error { return a.printHealth(&h, format) }); err != nil || h.State == "ok" {
				return err
			}
			code := base.ExitUnhealthy
			if format == "nagios" {
				code = pluginCodes[h.State]
			}
			return &base.Failure{Code: code, Err: errors.New(h.State), Quiet: true}
		},
	}
	cmd.Flags().StringVar(&format, "format", "text", "text or nagios")
	return cmd
}

// healthOf grades a status.
func healthOf(s *admin.StatusView) health {
	h := health{State: "ok", Reasons: s.Reasons, Transfers: s.Moving.Active + s.Moving.Waiting, Findings: s.AllFindings()}
	for _, m := range s.Members {
		if m.Status == "left" {
			continue
		}
		h.Members++
		if m.Up {
			h.Up++
		}
	}
	for _, x := range s.Hints {
		h.Hints += x.Records
	}
	switch {
	case s.Healthy && s.Live.Filling > 0:
		// The status calls a new cluster healthy while it has no data. But who waits for ok goes on to write and to stop nodes.
		h.State = "warning"
		h.Reasons = []string{"replicas are still being added"}
	case s.Healthy && len(s.Paused) > 0: // the status stays healthy, so that a rollback can go on node by node
		h.State = "warning"
	case s.Healthy && s.Standby != nil && s.Standby.Archive != nil && s.Standby.Archive.Gap != "":
		// Nothing mends the past, and who waits for ok must be able to go on.
		h.Reasons = []string{"the newest state can be restored, but the archive has a gap: " + s.Standby.Archive.Gap}
	case s.Healthy:
	case slices.ContainsFunc(h.Findings, isCritical):
		h.State = "critical"
	default:
		h.State = "warning"
	}
	for i := range s.Paused {
		h.Reasons = append(h.Reasons, "the deferred calls of service "+s.Paused[i].Service+" are paused")
	}
	return h
}

func isCritical(f admin.Finding) bool {
	leaderless := f.Severity == admin.Degraded && f.Kind == "leader"
	return leaderless || f.Severity == admin.Unavailable
}

// warningsNamed is how many warnings the line of a plug-in has at most.
const warningsNamed = 10

// addWarnings makes all warnings count, as a monitor needs. Plain check passes most of them, because scripts wait for it
// between the restarts of a deploy, which may be what ends the warning.
func (h *health) addWarnings() {
	var texts []string
	for _, f := range h.Findings {
		if f.Severity != admin.Warning {
			continue
		}
		if h.State == "ok" {
			h.State = "warning"
		}
		said := slices.ContainsFunc(h.Reasons, func(reason string) bool { return strings.Contains(reason, f.Text) })
		if !said {
			texts = append(texts, f.Text)
		}
	}
	if more := len(texts) - warningsNamed; more > 0 {
		texts = append(texts[:warningsNamed], fmt.Sprintf("and %d more: see ringcore cluster status", more))
	}
	h.Reasons = slices.Concat(h.Reasons, texts)
}

// pluginText replaces the characters that would end a plug-in's text. Warnings quote keys and errors, which may have any.
func pluginText(text string) string {
	return strings.NewReplacer("|", "/", "\n", " ", "\r", " ").Replace(text)
}

func (a *app) printHealth(h *health, format string) error {
	reasons := cmp.Or(strings.Join(h.Reasons, "; "), fmt.Sprintf("%d of %d members are up", h.Up, h.Members))
	if format != "nagios" {
		return base.PrintStyled(a.Out, base.StateStyle(h.State), h.State, ": "+reasons)
	}
	_, err := fmt.Fprintf(a.Out, "RINGCORE %s: %s | members=%d up=%d transfers=%d hints=%d\n",
		strings.ToUpper(h.State), pluginText(reasons), h.Members, h.Up, h.Transfers, h.Hints)
	return err
}

package data

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// schedulesKey is the key that has the schedules of a service.
const schedulesKey = "workflow.schedules"

// scheduleStatus is a workflow.ScheduleStatus.
type scheduleStatus struct {
	Name, Workflow, Cron, Zone, Note  string
	Started, Skipped, Missed, Refused int
	Next                              time.Time
	LastKey                           string    `json:"last_key"`
	LastSkip                          time.Time `json:"last_skip"`
	SkipReason                        string    `json:"skip_reason"`
	LastSuccess                       time.Time `json:"last_success"`
	Warning, Deciding                 string
	Overlap                           bool
	Recent                            []dueTime
}

type dueTime struct {
	Due                  time.Time
	Key, Outcome, Reason string
}

func (d dueTime) isOpen() bool { return d.Outcome == "starting" || d.Outcome == "running" }

// dueTime has no outcome if the key is not listed.
func (s *scheduleStatus) dueTime(key string) dueTime {
	for _, due := range s.Recent {
		if due.Key == key {
			return due
		}
	}
	return dueTime{}
}

func (w workflows) schedules(ctx context.Context) (all []scheduleStatus, reply json.RawMessage, err error) {
	reply, err = w.read(ctx, w.request(http.MethodGet, "schedules", schedulesKey), &all)
	return all, reply, err
}

// checkOverlap fails if a retry would resume the run of a key beside another run of its schedule. The run's own key
// cannot see the others.
func (w workflows) checkOverlap(ctx context.Context, key string) error {
	name, due, _ := strings.Cut(key, "@")
	if at, _ := time.Parse(time.RFC3339, due); at.IsZero() {
		return nil
	}
	all, _, err := w.schedules(ctx)
	if err != nil {
		return err
	}
	for i := range all {
		s := &all[i]
		open := slices.IndexFunc(s.Recent, dueTime.isOpen)
		if s.Name != name || s.Overlap || open < 0 || s.dueTime(key).isOpen() {
			continue
		}
		return base.Failf(base.ExitRefused, "wait for that run, or cancel it", "nothing was retried: the run %s has not ended, and the schedule has no Overlap", s.Recent[open].Key)
	}
	return nil
}

func (a *app) workflowSchedules() *cobra.Command {
	return base.Command("schedules SERVICE", "Show the schedules of a service, with their recent due times and outcomes", a.withWorkflows(func(ctx context.Context, w workflows, _ string) error {
		schedules, reply, err := w.schedules(ctx)
		if err != nil {
			return err
		}
		return a.Print(reply, func() error {
			if len(schedules) == 0 {
				a.Note("service %s has no schedules", w.service)
			}
			for i := range schedules {
				if i > 0 {
					fmt.Fprintln(a.Out)
				}
				a.printSchedule(&schedules[i], w.describeLastRun(ctx, schedules[i].LastKey))
				if err := a.printDueTimes(schedules[i].Recent); err != nil {
					return err
				}
			}
			return nil
		})
	}))
}

func (w workflows) describeLastRun(ctx context.Context, key string) string {
	if key == "" {
		return "none yet"
	}
	run, _, err := w.status(ctx, key)
	if base.IsProblem(err, wire.NotFound) {
		return key + " (not started, or no longer kept)"
	}
	if err != nil {
		return fmt.Sprintf("%s (%v)", key, err)
	}
	return fmt.Sprintf("%s (%s)", key, run.stateText())
}

const dueTimeLayout = time.DateTime + " -07:00"

func (a *app) printSchedule(s *scheduleStatus, lastRun string) {
	fmt.Fprintf(a.Out, "schedule   %s\nworkflow   %s\ncron       %s (%s)\n", s.Name, s.Workflow, s.Cron, s.Zone)
	fmt.Fprintf(a.Out, "last run   %s\nnext run   %s\n", lastRun, s.Next.Format(dueTimeLayout))
	fmt.Fprintf(a.Out, "due times  %d started, %d skipped, %d missed, %d refused\n", s.Started, s.Skipped, s.Missed, s.Refused)
	if !s.LastSkip.IsZero() {
		fmt.Fprintf(a.Out, "last skip  %s %q\n", s.LastSkip.Format(dueTimeLayout), s.SkipReason)
	}
	if !s.LastSuccess.IsZero() {
		fmt.Fprintf(a.Out, "succeeded  %s\n", s.LastSuccess.Format(dueTimeLayout))
	}
	if s.Warning != "" {
		fmt.Fprintf(a.Out, "warning    %q\n", s.Warning)
	}
	if s.Note != "" {
		fmt.Fprintf(a.Out, "note       %s\n", s.Note)
	}
}

func (a *app) printDueTimes(recent []dueTime) error {
	if len(recent) == 0 {
		return nil
	}
	var rows base.Rows
	for _, d := range recent {
		rows.Add(d.Due.Format(time.RFC3339), d.Outcome, base.Dash(d.Reason))
	}
	fmt.Fprintln(a.Out)
	return base.PrintTable(a.Out, "DUE OUTCOME REASON", rows)
}

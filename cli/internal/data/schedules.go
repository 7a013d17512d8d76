package data

import (
	"context"
	"fmt"
	"net/http"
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
}

func (a *app) workflowSchedules() *cobra.Command {
	return base.Command("schedules SERVICE", "Show the schedules of a service, with their last and next runs", a.withWorkflows(func(ctx context.Context, w workflows, _ string) error {
		var schedules []scheduleStatus
		reply, err := w.read(ctx, w.request(http.MethodGet, "schedules", schedulesKey), &schedules)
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
	if s.Note != "" {
		fmt.Fprintf(a.Out, "note       %s\n", s.Note)
	}
}

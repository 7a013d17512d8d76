package data

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
)

type triggerArgs struct {
	Schedule string    `json:"schedule"`
	Due      time.Time `json:"due,omitzero"`
}

// triggerReply says that the schedule has taken the request.
type triggerReply struct {
	Key    string
	At     time.Time
	Before string // the due time's outcome until then
}

// triggered is what the command prints as JSON.
type triggered struct {
	Key     string `json:"key"`
	Started bool   `json:"started"`
	Outcome string `json:"outcome"`
}

func (a *app) workflowTrigger() *cobra.Command {
	var due string
	cmd := base.Command("trigger SERVICE SCHEDULE", "Start the run of a schedule for a due time that has passed", a.withWorkflows(func(ctx context.Context, w workflows, name string) error {
		args := triggerArgs{Schedule: name}
		if due == "" {
			return a.trigger(ctx, w, args)
		}
		for _, layout := range []string{time.RFC3339, dueTimeLayout} {
			args.Due, _ = time.Parse(layout, due)
			if !args.Due.IsZero() {
				return a.trigger(ctx, w, args)
			}
		}
		return base.Usagef("write it with its offset, as in 2027-01-05T02:30:00+01:00", "--due %q is not a time", due)
	}))
	cmd.Long = `Start the run of a schedule for a due time that has passed.
The run gets the key, the arguments and the idempotency keys (run.ID) that the schedule
would have given it. Unless the schedule has Overlap, the command is refused while another
of its runs has not ended. It starts nothing if the due time's run is running or has completed.`
	cmd.Example = "  ringcore workflow trigger reports nightly\n  ringcore workflow trigger reports nightly --due 2027-01-05T02:30:00+01:00"
	cmd.Flags().StringVar(&due, "due", "", "the due time, in RFC 3339 (default: the latest)")
	return cmd
}

func (a *app) trigger(ctx context.Context, w workflows, args triggerArgs) (err error) {
	r := w.request(http.MethodPost, "trigger", schedulesKey)
	r.Body, err = json.Marshal(args)
	if err != nil {
		return err
	}
	var reply triggerReply
	if _, err := w.read(ctx, r, &reply); err != nil {
		return err
	}
	if reply.Before == "running" || reply.Before == "completed" {
		return a.Done(fmt.Sprintf("the run %s is already %s: nothing was started", reply.Key, reply.Before), triggered{reply.Key, false, reply.Before})
	}
	s, err := a.awaitDecision(ctx, w, args.Schedule, reply.Key)
	if err != nil {
		return err
	}
	due := s.dueTime(reply.Key)
	run, _, err := w.status(ctx, reply.Key)
	hasNoRun := base.IsProblem(err, wire.NotFound)
	isOld := !run.Ended.IsZero() && run.Ended.Before(reply.At)
	open := slices.IndexFunc(s.Recent, func(d dueTime) bool { return d.Outcome == "running" })
	switch {
	case err != nil && !hasNoRun:
		return err
	case due.Outcome == "refused" && s.LastKey == reply.Key:
		return base.Failf(base.ExitFailed, "fix the cause, and run the command again", "%s was refused: %s", reply.Key, due.Reason)
	case isOld && run.State == "completed":
		return a.Done(fmt.Sprintf("the run %s is already completed: nothing was started", reply.Key), triggered{reply.Key, false, run.State})
	case isOld:
		return base.Failf(base.ExitRefused, fmt.Sprintf("see ringcore workflow show %s %s, and then retry the run, or free its key", w.service, reply.Key),
			"nothing was started: the due time has a run, whose state is %s", run.State)
	case hasNoRun && due.Outcome != "completed":
		other := s.LastKey
		if open >= 0 {
			other = s.Recent[open].Key
		}
		return base.Failf(base.ExitRefused, "wait for that run, or cancel it", "nothing was started: the run %s has not ended, and the schedule has no Overlap", other)
	}
	return a.Done("started the run "+reply.Key, triggered{reply.Key, true, due.Outcome})
}

// awaitDecision returns the schedule once it has started the run of a key, or has decided not to.
func (a *app) awaitDecision(ctx context.Context, w workflows, name, key string) (*scheduleStatus, error) {
	const pause = 100 * time.Millisecond
	deadline := time.Now().Add(a.Timeout)
	for time.Now().Before(deadline) {
		all, _, err := w.schedules(ctx)
		if err != nil {
			return nil, err
		}
		i := slices.IndexFunc(all, func(s scheduleStatus) bool { return s.Name == name })
		if i >= 0 && all[i].Deciding != key && all[i].dueTime(key).Outcome != "starting" {
			return &all[i], nil
		}
		system.Sleep(ctx, pause)
	}
	return nil, base.Failf(base.ExitTimeout, "the service may be paused or overloaded; ringcore workflow schedules "+w.service+" will show the outcome",
		"the request is stored, but the run %s has not started yet", key)
}

package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// withdrawTimeout is the least default --timeout for parking and dropping: a node waits for messages that are under way.
const withdrawTimeout = 30 * time.Second

func (a *app) servicePause() *cobra.Command {
	return &cobra.Command{
		Use:   "pause SERVICE",
		Short: "Pause a service's timers, tasks and incoming messages on all nodes",
		Long: "Paused calls are kept, and the service still answers its callers. Running tasks may finish, but their results are\n" +
			"handled only after service resume. The pause survives restarts, and does not prevent a rollback. Pausing needs a\n" +
			"majority of the raft voters: if the nodes keep crashing, start them with --pause instead.",
		Example: "  ringcore service pause auction\n  ringcore service pending auction\n  ringcore service resume auction",
		Args:    cobra.ExactArgs(1),
		RunE:    func(cmd *cobra.Command, args []string) error { return a.setPaused(cmd, args[0], "pause") },
	}
}

func (a *app) serviceResume() *cobra.Command {
	return &cobra.Command{
		Use:   "resume SERVICE",
		Short: "Resume a paused service, even after start --pause; overdue calls run at once",
		Args:  cobra.ExactArgs(1),
		RunE:  func(cmd *cobra.Command, args []string) error { return a.setPaused(cmd, args[0], "resume") },
	}
}

func (a *app) setPaused(cmd *cobra.Command, service, verb string) error {
	var view admin.PauseView
	if err := a.Call(cmd.Context(), http.MethodPost, "/v1/pending/"+base.Segment(service)+"/"+verb, struct{}{}, &view); err != nil {
		return err
	}
	said := fmt.Sprintf("the deferred calls of service %s are resumed", service)
	if view.Paused {
		said = view.Summary()
	}
	if err := a.Done(said, view); err != nil || len(view.Silent) == 0 {
		return err
	}
	return a.checkSilent(cmd.Context(), view.Silent)
}

// checkSilent fails if a node that has not confirmed a pause, or its end, may be up. One that is down runs no calls.
func (a *app) checkSilent(ctx context.Context, silent []string) error {
	const hint = "ringcore cluster status says what is paused"
	var members []admin.MemberView
	err := a.Get(ctx, "/v1/members", nil, &members)
	isUp := func(m admin.MemberView) bool { return m.Up && slices.Contains(silent, m.Name) }
	if err != nil || slices.ContainsFunc(members, isUp) {
		return base.Failf(base.ExitTimeout, hint, "not confirmed by %s", strings.Join(silent, ", "))
	}
	a.Note("note: not confirmed by %s; %s", strings.Join(silent, ", "), hint)
	return nil
}

func (a *app) servicePark() *cobra.Command {
	var req admin.WithdrawRequest
	cmd := &cobra.Command{
		Use:   "park SERVICE [ID...]",
		Short: "Park (dead-letter) pending timers, messages or tasks, until they are retried or dropped",
		Long: "Parking a running task cancels it, and its result is ignored. List and park a message at the service that sent it.\n" +
			"If the message is being delivered, the command waits, and parks it only if it has not run.",
		Example: "  ringcore service park auction 12-3f 40-1a\n  ringcore service park auction --all --method close",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			req.IDs = args[1:]
			if req.All == (len(req.IDs) > 0) || !req.All && req.Key+req.Method != "" {
				return base.Usagef("ringcore service pending "+base.ShellWord(args[0])+" lists the ids",
					"name the calls either by their ids, or by --all, which --key and --method narrow")
			}
			return a.withdraw(cmd, args[0], "park", "parked", req)
		},
	}
	cmd.Flags().BoolVar(&req.All, "all", false, "all pending calls of the service")
	cmd.Flags().StringVar(&req.Key, "key", "", "with --all: only those for this key")
	cmd.Flags().StringVar(&req.Method, "method", "", "with --all: only those of this method")
	return cmd
}

// withdraw parks or drops pending calls.
func (a *app) withdraw(cmd *cobra.Command, service, verb, done string, req admin.WithdrawRequest) error {
	if !cmd.Flags().Changed("timeout") {
		a.Timeout = max(a.Timeout, withdrawTimeout)
	}
	var result admin.Withdrawn
	if err := a.Call(cmd.Context(), http.MethodPost, "/v1/pending/"+base.Segment(service)+"/"+verb, req, &result); err != nil {
		return err
	}
	if err := a.Done(fmt.Sprintf("calls %s: %d", done, result.Calls), result); err != nil || result.Left == 0 {
		return err
	}
	return base.Failf(base.ExitFailed, "run the command again", "%d more calls match", result.Left)
}

func isNotFound(err error) bool {
	p, ok := errors.AsType[*base.ProblemError](err)
	return ok && p.Code == wire.NotFound.String()
}

package cluster

import (
	"errors"
	"fmt"
	"net/http"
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
		Short: "Make a service's timers, tasks and incoming messages wait, on all members",
		Long: "Nothing is lost, and callers are served. Tasks that run may finish; their results wait. The pause lasts until\n" +
			"service resume, also through restarts, and does not prevent a rollback. It needs raft's majority: if the nodes\n" +
			"do not stay up, start them with --pause.",
		Example: "  ringcore service pause auction\n  ringcore service pending auction\n  ringcore service resume auction",
		Args:    cobra.ExactArgs(1),
		RunE:    func(cmd *cobra.Command, args []string) error { return a.setPaused(cmd, args[0], "pause") },
	}
}

func (a *app) serviceResume() *cobra.Command {
	return &cobra.Command{
		Use:   "resume SERVICE",
		Short: "End a pause, also that of start --pause; overdue calls run at once",
		Args:  cobra.ExactArgs(1),
		RunE:  func(cmd *cobra.Command, args []string) error { return a.setPaused(cmd, args[0], "resume") },
	}
}

func (a *app) setPaused(cmd *cobra.Command, service, verb string) error {
	var view admin.PauseView
	if err := a.Call(cmd.Context(), http.MethodPost, "/v1/pending/"+base.Segment(service)+"/"+verb, struct{}{}, &view); err != nil {
		return err
	}
	if len(view.Silent) > 0 {
		a.Note("note: not confirmed by %s; ringcore cluster status says what is paused", strings.Join(view.Silent, ", "))
	}
	if view.Paused {
		return a.Done(view.Summary(), view)
	}
	return a.Done(fmt.Sprintf("the deferred calls of service %s are resumed", service), view)
}

func (a *app) servicePark() *cobra.Command {
	var req admin.WithdrawRequest
	cmd := &cobra.Command{
		Use:   "park SERVICE [ID...]",
		Short: "Set pending calls aside, until they are retried or dropped",
		Long: "A task that runs is cancelled, and its result ignored. A message is listed and parked at the service that has sent\n" +
			"it; one that is on its way is waited for, and parked only if it has not run.",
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
	if result.Left > 0 {
		a.Note("%d more calls match: run the command again", result.Left)
	}
	return a.Done(fmt.Sprintf("calls %s: %d", done, result.Calls), result)
}

func isNotFound(err error) bool {
	p, ok := errors.AsType[*base.ProblemError](err)
	return ok && p.Code == wire.NotFound.String()
}

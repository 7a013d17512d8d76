package cluster

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/dataplane/wire"
)

func (a *app) clusterPlan() *cobra.Command {
	return base.ShowCommand(a.App, "plan", "Show what the staged changes would do", "", "/v1/cluster/plan", a.printPlan)
}

func (a *app) printPlan(p admin.PlanView) error {
	if p.Plan == "" {
		fmt.Fprintln(a.Out, "nothing is staged")
		if len(p.Transfers) > 0 {
			return a.printPlanned("transfers of what was committed before:", p.Transfers)
		}
		return nil
	}
	fmt.Fprintf(a.Out, "plan %s\n\nchanges\n", p.Plan)
	for i, c := range p.Changes {
		fmt.Fprintf(a.Out, "  %d. %s\n", i+1, c.About)
	}
	fmt.Fprintln(a.Out)
	if err := base.PrintTable(a.Out, "MEMBER STATUS ZONE WEIGHT OWNED SLOTS SHARE", planRows(p.Members)); err != nil {
		return err
	}
	if err := a.printResize(p.Resize); err != nil {
		return err
	}
	if len(p.Warnings) > 0 {
		fmt.Fprintln(a.Out, "\nwarnings")
		for _, w := range p.Warnings {
			fmt.Fprintln(a.Out, "  "+w)
		}
	}
	if len(p.Transfers) == 0 {
		fmt.Fprintln(a.Out, "\nno partition moves")
	} else if err := a.printPlanned("transfers", p.Transfers); err != nil {
		return err
	}
	_, err := fmt.Fprintln(a.Out, a.Addressed("\nringcore cluster commit --plan "+p.Plan))
	return err
}

func (a *app) printResize(r *admin.PlannedResize) error {
	if r == nil {
		return nil
	}
	size := func(bytes *int64) string {
		if bytes == nil {
			return "?"
		}
		return base.Size(*bytes)
	}
	var rows base.Rows
	for _, m := range r.Members {
		rows.Add(m.Name, size(m.Bytes), size(m.Room))
	}
	fmt.Fprintf(a.Out, "\nresize from %d to %d partitions: each member copies its records, then all requests wait for about %.1f s\n", r.From, r.To, float64(r.PauseMS)/1000)
	return base.PrintTable(a.Out, "MEMBER COPY ROOM", rows)
}

// planRows show what changes as "now>then".
func planRows(members []admin.PlanMember) base.Rows {
	var rows base.Rows
	for _, m := range members {
		name := m.Name
		if !m.Up {
			name += " (not up)"
		}
		rows.Add(name, nowAndThen(m.Now.Status, m.Then.Status), nowAndThen(base.Dash(m.Now.Zone), base.Dash(m.Then.Zone)), nowAndThen(m.Now.Weight, m.Then.Weight),
			nowAndThen(m.Now.Owned, m.Then.Owned), nowAndThen(m.Now.Slots, m.Then.Slots),
			nowAndThen(fmt.Sprintf("%.1f%%", m.Now.Share), fmt.Sprintf("%.1f%%", m.Then.Share)))
	}
	return rows
}

// nowAndThen is now>then, or just now if that is the same.
func nowAndThen[T comparable](now, then T) string {
	if now == then {
		return fmt.Sprint(now)
	}
	return fmt.Sprint(now) + " > " + fmt.Sprint(then)
}

func (a *app) printPlanned(title string, transfers []admin.PlannedTransfer) error {
	var rows base.Rows
	for _, t := range transfers {
		records, bytes := sizeCells(t.Records, t.Bytes, "?")
		rows.Add(t.Kind, cmp.Or(t.From, "(replicas)"), base.Dash(t.To), t.Partitions, records, bytes)
	}
	fmt.Fprintln(a.Out, "\n"+title)
	return base.PrintTable(a.Out, "KIND FROM TO PARTITIONS RECORDS BYTES", rows)
}

// sizeCells formats an amount of data that may be unknown.
func sizeCells(records, bytes *int64, unknown string) (string, string) {
	if records == nil || bytes == nil {
		return unknown, unknown
	}
	return strconv.FormatInt(*records, 10), base.Size(*bytes)
}

func (a *app) clusterCommit() *cobra.Command {
	var plan string
	var wait, acceptLoss bool
	var limit time.Duration
	cmd := &cobra.Command{
		Use:   "commit",
		Short: "Apply the staged changes",
		Long: `Apply the staged changes, all or none.

With --plan the commit is refused if the plan has changed since that hash was shown. Without it, the
current plan is applied and its warnings are printed. A plan that loses data requires --plan or
--accept-loss.`,
		RunE: a.Connected(func(ctx context.Context, api *base.APIClient, _ []string) error {
			if wait {
				if err := api.KnowAll(ctx); err != nil {
					return err
				}
			}
			var staged admin.PlanView
			if wait {
				_ = api.Get(ctx, "/v1/cluster/plan", nil, &staged) // the commit reports what is wrong
			}
			if err := a.commitPlan(ctx, api, plan, acceptLoss); err != nil {
				return err
			}
			if wait {
				if err := a.waitSettled(ctx, api, limit); err != nil {
					return err
				}
			}
			if err := checkResized(ctx, api, staged.Resize); err != nil {
				return err
			}
			return a.Done("committed", map[string]bool{"committed": true})
		}),
	}
	cmd.Flags().StringVar(&plan, "plan", "", "hash of the plan that you reviewed")
	cmd.Flags().BoolVar(&acceptLoss, "accept-loss", false, "without --plan: proceed even if data is lost permanently")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until all transfers and changes of replicas are done, with progress on stderr")
	cmd.Flags().DurationVar(&limit, "wait-timeout", time.Hour, "how long --wait waits")
	return cmd
}

// checkResized fails if the resize r, which may be nil, has ended without a switch.
func checkResized(ctx context.Context, api *base.APIClient, r *admin.PlannedResize) error {
	if r == nil {
		return nil
	}
	var s admin.StatusView
	if err := api.Get(ctx, "/v1/cluster/status", nil, &s); err != nil || s.Partitions >= r.To {
		return err
	}
	return base.Failf(base.ExitRefused, "the cluster still has its "+strconv.Itoa(s.Partitions)+" partitions, and all its data",
		"the resize was cancelled: %s", cmp.Or(s.Transfers.ResizeCancelled, "an operator has asked for it"))
}

// commitPlan commits the plan of that hash, or, if it is empty, the plan as it is: while
// partitions move that may take more than one try.
func (a *app) commitPlan(ctx context.Context, api *base.APIClient, hash string, acceptLoss bool) error {
	const tries = 10
	for try := 1; ; try++ {
		want := hash
		if want == "" {
			var plan admin.PlanView
			if err := api.Get(ctx, "/v1/cluster/plan", nil, &plan); err != nil {
				return err
			}
			want = plan.Plan
			if want == "" {
				return base.Failf(base.ExitRefused, "stage a change first: see ringcore cluster --help", "nothing is staged, so there is nothing to commit")
			}
			for _, w := range plan.Warnings {
				if try == 1 {
					a.Note("warning: %s", w)
				}
			}
			if plan.LosesData && !acceptLoss {
				return base.Failf(base.ExitRefused,
					fmt.Sprintf("ringcore cluster plan shows what; ringcore cluster commit --plan %s, or --accept-loss, does it all the same", want),
					"the plan loses data for good, and nothing has been changed")
			}
		}
		err := api.Post(ctx, "/v1/cluster/commit", map[string]string{"plan": want}, nil)
		if err == nil || hash != "" || try == tries || !base.IsProblem(err, wire.Conflict) {
			const hint = "ringcore cluster plan shows the plan as it is now, with its hash"
			return base.Hinted(base.Hinted(err, wire.Conflict, hint), wire.DataLoss, hint)
		}
	}
}

func (a *app) clusterClear() *cobra.Command {
	return base.Command("clear", "Discard the staged changes; staged joiners return to their own clusters", a.Connected(func(ctx context.Context, api *base.APIClient, _ []string) error {
		if _, _, err := api.Do(ctx, base.Request{Method: "DELETE", Path: "/v1/cluster/plan"}); err != nil {
			return err
		}
		return a.Done("cleared", map[string]bool{"cleared": true})
	}))
}

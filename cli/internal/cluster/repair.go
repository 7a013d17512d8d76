package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/platform/system"
)

// repairPatience is how long repair --wait goes on when a node that repairs tells
// nothing any more.
const repairPatience = 30 * time.Second

func (a *app) repairCommand() *cobra.Command {
	var req admin.RepairRequest
	var partition int
	var wait bool
	cmd := &cobra.Command{
		Use:   "repair",
		Short: "Compare every record on all replicas, and merge the differences",
		Long: `Compare every record on all live replicas and merge the differences: for one partition, one node's
partitions, or all. Unlike background anti-entropy, a repair does not rely on hash trees.

It runs on the nodes and continues if this command ends; ringcore repairs shows its progress. Writes
of the last few seconds are compared shortly afterwards, unless --compare-every disables
anti-entropy.`,
		Example: "  ringcore repair --wait\n  ringcore repair --partition 12\n  ringcore repair --node n2 --wait",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("partition") {
				req.Partition = &partition
			}
			return a.repair(cmd.Context(), req, wait)
		},
	}
	cmd.Flags().IntVar(&partition, "partition", 0, "this partition only")
	cmd.Flags().StringVar(&req.Node, "node", "", "the partitions of this node only")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait for the repair and print its findings")
	return cmd
}

func (a *app) repairsCommand() *cobra.Command {
	return base.ShowCommand(a.App, "repairs", "List running and finished repairs", "", "/v1/repairs", func(view admin.RepairsView) error { return a.printRepairs(view.Repairs) })
}

// repair begins a repair and, if it is to, waits for its end.
func (a *app) repair(ctx context.Context, req admin.RepairRequest, wait bool) error {
	api, err := a.API()
	if err != nil {
		return err
	}
	var started admin.RepairStarted
	if err := api.Post(ctx, "/v1/repair", req, &started); err != nil {
		return err
	}
	if len(started.Skipped) > 0 {
		a.Note("no replica could be reached of the partitions %v: they are not repaired", started.Skipped)
	}
	if !wait {
		return a.Done(fmt.Sprintf("%d partitions are being repaired by %s; ringcore repairs tells how far it is",
			started.Partitions, strings.Join(started.Nodes, ", ")), started)
	}
	runs, err := a.awaitRepair(ctx, api, &started)
	if err != nil {
		return err
	}
	return errors.Join(a.printRepairs(runs), a.judgeRepair(runs, len(started.Skipped)))
}

// awaitRepair waits until all nodes have done their parts.
func (a *app) awaitRepair(ctx context.Context, api *base.APIClient, started *admin.RepairStarted) ([]admin.RepairView, error) {
	tell, every := a.ProgressPrinter()
	defer base.Redraw(a.Err, "")
	heard, told := time.Now(), time.Now()
	for {
		var view admin.RepairsView
		if err := api.Get(ctx, "/v1/repairs", nil, &view); err != nil {
			return nil, err
		}
		runs := slices.DeleteFunc(view.Repairs, func(r admin.RepairView) bool { return r.ID != started.ID })
		if len(runs) == len(started.Nodes) {
			heard = time.Now()
			if !slices.ContainsFunc(runs, func(r admin.RepairView) bool { return r.Ended == nil }) {
				return runs, nil
			}
		}
		if time.Since(told) >= every {
			done := 0
			for _, r := range runs {
				done += r.Done
			}
			tell(fmt.Sprintf("%d of %d partitions repaired", done, started.Partitions))
			told = time.Now()
		}
		if time.Since(heard) > repairPatience {
			return nil, fmt.Errorf("of the nodes that repair (%s) not all tell how far they are: one of them may be down; ringcore cluster members shows it",
				strings.Join(started.Nodes, ", "))
		}
		if !system.Sleep(ctx, 200*time.Millisecond) {
			return nil, ctx.Err()
		}
	}
}

// judgeRepair tells what a repair has left undone, as an error if it was possible.
func (a *app) judgeRepair(runs []admin.RepairView, failed int) error {
	var unreached []string
	for _, r := range runs {
		failed += r.Failed
		for _, e := range r.Errors {
			a.Note("%s: %s", r.Node, e)
		}
		unreached = append(unreached, r.Unreached...)
	}
	slices.Sort(unreached)
	if len(unreached) > 0 {
		a.Note("replicas on %s were not reached: they are compared when they are back", strings.Join(slices.Compact(unreached), ", "))
	}
	if failed > 0 {
		return base.Failf(base.ExitFailed, "ringcore cluster status says what they wait for; repair them again when it is healthy", "%d partitions were not repaired", failed)
	}
	return nil
}

func (a *app) printRepairs(runs []admin.RepairView) error {
	var rows base.Rows
	for _, r := range runs {
		took := "running"
		if r.Ended != nil {
			took = r.Ended.Sub(r.Started).Round(time.Millisecond).String()
		}
		rows.Add(r.ID, r.Node, base.LocalTime(r.Started), took, fmt.Sprintf("%d/%d", r.Done, r.Partitions), r.Compared, r.Sent, r.Received, r.Failed,
			base.Dash(strings.Join(r.Unreached, ",")))
	}
	return a.Table(runs, "ID NODE STARTED TOOK PARTITIONS COMPARED SENT RECEIVED FAILED UNREACHED", rows, "STARTED", "ID", "COMPARED")
}

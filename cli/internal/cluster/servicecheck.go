package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/backupclient"
	"github.com/ringcore/ringcore/internal/services/check"
	"github.com/ringcore/ringcore/internal/services/schema"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

const unreadableHint = "give a changed type an Upgrade with typed.Versioned, and a renamed method its former name with Formerly. " +
	"Put changed steps of a workflow behind a workflow.Change; before a rollback, let the runs that would be held end"

func (a *app) serviceCheck() *cobra.Command {
	return &cobra.Command{
		Use:   "check SERVICE",
		Short: "Find the stored values and pending calls that this binary could not read",
		Long: `Run it with the new binary, against the running cluster, before you deploy. It reads the whole service as a backup
does, needs the admin role, and writes nothing. It exits with 1 if anything is unreadable, and names the first 100.
It warns of stored fields that this binary no longer reads, as after a rename.`,
		Example: "  ringcore service check auction",
		RunE: a.Connected(func(ctx context.Context, api *base.APIClient, args []string) error {
			c, err := a.newChecker(args[0])
			if err != nil {
				return err
			}
			if err := checkCluster(ctx, api, c); err != nil {
				return err
			}
			if err := a.Print(c.Report, func() error { return a.printCheck(&c.Report) }); err != nil {
				return err
			}
			if c.Report.Unreadable > 0 {
				return base.Failf(base.ExitFailed, unreadableHint, "this binary cannot read all that service %s has stored", c.Service)
			}
			return nil
		}),
	}
}

func (a *app) newChecker(service string) (*check.Checker, error) {
	for _, s := range a.Program.Config.Services {
		declared, typed := schema.Of(s)
		if s.Name != service || !typed {
			continue
		}
		if declared.Invalid != nil {
			return nil, fmt.Errorf("a node of this binary would not start: service %s: %w", service, declared.Invalid)
		}
		return check.New(service, declared), nil
	}
	return nil, base.Usagef("run the command with the new binary of the program that has the service", "this binary has no typed service %q", service)
}

// checkCluster reads the checker's service, and the others that may hold messages for it.
func checkCluster(ctx context.Context, api *base.APIClient, c *check.Checker) error {
	var cluster admin.BackupView
	if err := api.Get(ctx, "/v1/backup", nil, &cluster); err != nil {
		return err
	}
	var services []string
	for _, s := range cluster.Services {
		if s.Name != c.Service && s.Unavailable == "" && mayHoldMessages(ctx, api, s.Name) {
			services = append(services, s.Name)
		}
	}
	// The senders come first, so that a message which is delivered meanwhile is not missed.
	for _, service := range append(services, c.Service) {
		for p := 0; p < cluster.Partitions && !c.Hung; p++ {
			if err := checkPartition(ctx, api, c, service, p, cluster.Partitions); err != nil {
				return fmt.Errorf("the check is incomplete: read partition %d of service %s: %w", p, service, err)
			}
		}
	}
	return nil
}

func mayHoldMessages(ctx context.Context, api *base.APIClient, service string) bool {
	if service == codec.Service {
		return false
	}
	var activity admin.ActivityView
	err := api.Get(ctx, "/v1/activity/"+base.Segment(service), nil, &activity)
	return err != nil || len(activity.Silent) > 0 || activity.Messages+activity.Parked > 0
}

func checkPartition(ctx context.Context, api *base.APIClient, c *check.Checker, service string, p, of int) error {
	before := c.Report
	return base.Retry(ctx, func() error {
		c.Report = before.Clone() // a try that has failed counts nothing
		return api.Follow(ctx, base.Request(backupclient.FoldRequest(service, p, of, nil)), func(body io.Reader) error {
			blocks := wire.NewBlockReader(body)
			return host.Inspect(c, service, ring.Partition(p), func() (wire.Item, error) { return blocks.Item(blockError) })
		})
	})
}

// blockError returns the error with which a node has ended a stream of records; nil for any other block.
func blockError(kind wire.BlockKind, body []byte) error {
	if kind != wire.BlockError {
		return nil
	}
	var why struct{ Detail string }
	if err := json.Unmarshal(body, &why); err != nil {
		return err
	}
	return errors.New(why.Detail)
}

func (a *app) printCheck(r *check.Report) error {
	var rows base.Rows
	for _, p := range r.Problems {
		rows.Add(base.Printable(p.Key, ""), p.What, strings.ReplaceAll(p.Error, "\n", "; "))
	}
	if len(rows) > 0 {
		if err := base.PrintTable(a.Out, "KEY WHAT ERROR", rows); err != nil {
			return err
		}
	}
	for _, w := range r.Warnings {
		if w.Count == 0 {
			a.Note("warning: %s", w.Text)
		} else {
			a.Note("warning: %s (found: %d, first at the key %.200q)", w.Text, w.Count, w.Key)
		}
	}
	for _, what := range slices.Sorted(maps.Keys(r.Unchecked)) {
		a.Note("not checked: %s (%d), of unknown type: list the result of Declare among the service's methods", what, r.Unchecked[what])
	}
	_, err := fmt.Fprintf(a.Out, "records: %d, entries of maps: %d, calls: %d, keys with own checks: %d, unreadable: %d\n",
		r.Records, r.Entries, r.Calls, r.Keys, r.Unreadable)
	return err
}

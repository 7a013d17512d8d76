package cluster

import (
	"context"
	"fmt"
	"net/url"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/metadata/ring"
)

func (a *app) ringCommand() *cobra.Command {
	return base.Group("ring", "Inspect the ring", a.ringStatus(), a.Watchable(a.ringPreflist()), a.ringSimulate())
}

func (a *app) ringStatus() *cobra.Command {
	return base.ShowCommand(a.App, "status", "Draw who owns which partition", "", "/v1/ring", func(view admin.RingView) error {
		r, err := ringOf(&view)
		if err != nil {
			return err
		}
		_, err = fmt.Fprint(a.Out, ring.Figure(r, func(id ring.NodeID) string { return string(id) }))
		return err
	})
}

// ringOf makes a ring of its view. The nodes' names stand in for their ids.
func ringOf(v *admin.RingView) (*ring.Ring, error) {
	if !ring.ValidPartitions(len(v.Owners)) {
		return nil, fmt.Errorf("the ring in the answer has %d partitions", len(v.Owners))
	}
	r := &ring.Ring{Epoch: ring.Epoch(v.Epoch), N: v.Replicas, Assignments: make([]ring.Assignment, len(v.Owners))}
	for p, names := range v.Owners {
		if len(names) == 0 {
			return nil, fmt.Errorf("partition %d has no owner in the answer", p)
		}
		for _, name := range names {
			r.Assignments[p].Replicas = append(r.Assignments[p].Replicas, ring.Replica{Node: ring.NodeID(name)})
		}
		if p < len(v.Gens) {
			r.Assignments[p].Gen = ring.Gen(v.Gens[p])
		}
	}
	return r, nil
}

func (a *app) ringPreflist() *cobra.Command {
	var f base.AddressFlags
	var n int
	cmd := &cobra.Command{
		Use:     "preflist KEY",
		Short:   "Print the nodes responsible for a key (its preference list)",
		Example: "  ringcore ring preflist k1 -n 3\n  ringcore ring preflist kitchen --service chat",
		RunE: func(cmd *cobra.Command, args []string) error {
			query := f.Query(cmd, args[0])
			if cmd.Flags().Changed("n") {
				query.Set("n", strconv.Itoa(n))
			}
			list := []admin.PreflistEntry{}
			if err := a.Get(cmd.Context(), "/v1/preflist", query, &list); err != nil {
				return err
			}
			for _, e := range list {
				if err := f.CheckAnswer(e.Service); err != nil {
					return err
				}
			}
			if n > len(list) && cmd.Flags().Changed("n") {
				a.Note("note: %d slots were asked for, and there are %d", n, len(list))
			}
			var rows base.Rows
			for _, e := range list {
				rows.Add(e.Partition, e.Slot, e.Node, e.Role, base.Dash(e.For))
			}
			return a.Table(list, "PARTITION SLOT NODE ROLE FOR", rows)
		},
	}
	f.Register(cmd)
	cmd.Flags().IntVarP(&n, "n", "n", 0, "length of the list (the service's replica count)")
	return cmd
}

// pong is the answer to GET /v1/ping.
type pong struct {
	Partition int    `json:"partition"`
	Index     string `json:"index"` // of the partition: a 160-bit number in decimal
	Node      string `json:"node"`  // name
	NodeID    string `json:"node_id"`
}

func (a *app) pingCommand() *cobra.Command {
	var ready bool
	cmd := &cobra.Command{
		Use:     "ping [KEY]",
		Short:   "Ping the vnode of KEY, or of a random key",
		Example: "  ringcore ping\n  ringcore ping k1",
		RunE: a.Connected(func(ctx context.Context, api *base.APIClient, args []string) error {
			if ready || a.readyByDefault(args) {
				return a.pingReady(ctx, api, args)
			}
			query := url.Values{"timeout": {api.Share()}}
			if len(args) == 1 {
				query.Set("key", args[0])
			}
			var p pong
			if err := api.Get(ctx, "/v1/ping", query, &p); err != nil {
				return err
			}
			return a.Done(fmt.Sprintf("pong %s %s", p.Index, p.Node), p)
		}),
	}
	cmd.Flags().BoolVar(&ready, "ready", false, "ask the node's /readyz instead, as a container's health check (RINGCORE_PING_READY=true)")
	return cmd
}

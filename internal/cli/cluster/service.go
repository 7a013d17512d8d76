package cluster

import (
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/cli/base"
)

func (a *app) serviceCommand() *cobra.Command {
	return base.Group("service", "List, describe and remove services, change their replicas, steer their deferred calls",
		a.serviceList(), a.serviceDescribe(), a.serviceSet(), a.serviceRemove(),
		a.serviceCalls("pending", "List the timers, messages and tasks that have yet to run"),
		a.serviceCalls("parked", "List the calls that have failed for good, with their errors"),
		a.serviceUnpark("retry", "retried", "Have parked calls tried again from the start"),
		a.serviceUnpark("drop", "dropped", "Delete parked calls without running them"))
}

func (a *app) serviceList() *cobra.Command {
	return base.ShowCommand(a.App, "list", "List the services, their replicas, the members that run them, and those that a change waits for",
		"", "/v1/services", func(services []admin.ServiceView) error {
			var rows base.Rows
			for _, s := range services {
				replicas := strconv.Itoa(s.Replicas)
				if s.Follows {
					replicas += " (cluster)"
				}
				if s.Removed {
					replicas = "(removed)"
				}
				names := func(nodes []string) string { return base.Dash(strings.Join(nodes, ",")) }
				running, missing := names(s.Nodes), names(s.Missing)
				if !s.Removed && len(s.Nodes)+len(s.Missing) == 0 { // older versions do not say
					running, missing = "unknown", "unknown"
				}
				rows.Add(s.Name, replicas, names(s.Waiting), running, missing)
			}
			return base.PrintTable(a.Out, "SERVICE REPLICAS WAITING-FOR RUNS-ON MISSING-ON", rows)
		})
}

func (a *app) serviceSet() *cobra.Command {
	cmd, _ := a.changing("set SERVICE replicas=N", "Change a service's number of replicas while it serves",
		"All members must be up. N is at most the cluster's number of replicas. The N in the service's\n"+
			"program counts only at its first registration.", "/v1/cluster/set",
		func(req *admin.ChangeRequest, args []string) (string, error) {
			value, ok := strings.CutPrefix(args[1], "replicas=")
			if !ok || args[0] == "" {
				return "", base.Usagef("write for example: ringcore service set counter replicas=3", "%q is not SERVICE replicas=N", strings.Join(args, " "))
			}
			n, err := number("replicas", value)
			req.Service, req.Replicas = args[0], &n
			return "service " + args[0] + ": replicas=" + value + "; ringcore service list shows the progress", err
		})
	cmd.Example = "  ringcore service set counter replicas=3 --commit"
	return cmd
}

func (a *app) serviceRemove() *cobra.Command {
	cmd, req := a.changing("remove SERVICE", "Delete a service and its data on all members",
		"First restart the nodes with a program that does not have the service. Members that are down delete\n"+
			"their data when they return. With --commit, --accept-loss is required. A service that is registered\n"+
			"under the same name later starts empty.", "/v1/cluster/remove-service",
		func(req *admin.ChangeRequest, args []string) (string, error) {
			req.Service = args[0]
			return "service " + args[0] + " is removed; ringcore service list shows the members that still hold its data", nil
		})
	cmd.Flags().BoolVar(&req.AcceptLoss, "accept-loss", false, "with --commit: confirm that the data is deleted permanently")
	cmd.Example = "  ringcore service remove counter\n  ringcore cluster plan\n  ringcore cluster commit --accept-loss"
	return cmd
}

package main

import (
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
)

func (a *app) serviceCommand() *cobra.Command {
	return group("service", "List services and change their replicas", a.watchable(a.serviceList()), a.serviceSet())
}

func (a *app) serviceList() *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "List the services, their replicas, and the members that a change waits for",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return show(cmd.Context(), a, "/v1/services", func(services []admin.ServiceView) error {
				var rows [][]string
				for _, s := range services {
					replicas := strconv.Itoa(s.Replicas)
					if s.Follows {
						replicas += " (cluster)"
					}
					rows = append(rows, []string{s.Name, replicas, dash(strings.Join(s.Waiting, ","))})
				}
				return printTable(a.out, "SERVICE REPLICAS WAITING-FOR", rows)
			})
		},
	}
}

func (a *app) serviceSet() *cobra.Command {
	cmd, _ := a.changing("set SERVICE replicas=N", "Change a service's number of replicas while it serves",
		"All members must be up. N is at most the cluster's number of replicas. The N in the service's\n"+
			"program counts only at its first registration.", "/v1/cluster/set",
		func(req *admin.ChangeRequest, args []string) (string, error) {
			value, ok := strings.CutPrefix(args[1], "replicas=")
			if !ok || args[0] == "" {
				return "", usagef("write for example: ringcore service set counter replicas=3", "%q is not SERVICE replicas=N", strings.Join(args, " "))
			}
			n, err := number("replicas", value)
			req.Service, req.Replicas = args[0], &n
			return "service " + args[0] + ": replicas=" + value + "; ringcore service list shows the progress", err
		})
	cmd.Example = "  ringcore service set counter replicas=3 --commit"
	return cmd
}

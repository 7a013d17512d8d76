package cluster

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/unknownfields"
)

func (a *app) clusterJoin() *cobra.Command {
	req := admin.JoinRequest{}
	cmd := &cobra.Command{
		Use:   "join ADDR",
		Short: "Join the node at --endpoint to the cluster of ADDR",
		Long: `Join the node at --endpoint to the cluster of ADDR.

Without --commit the join is staged: the node is listed as joining and gets its share when the plan
is committed. If the plan is cleared, the node returns to its own cluster with its data.`,
		Example: "  ringcore cluster join 127.0.0.1:7400 --commit --endpoint http://127.0.0.1:7412",
		RunE: func(cmd *cobra.Command, args []string) error {
			req.Seed = args[0]
			err := a.postStaged(cmd.Context(), "/v1/cluster/join", req, req.Commit, "joined the cluster of "+args[0])
			return base.Hinted(err, wire.Unavailable, "ADDR is the addr= of a member's ready line, also shown in that cluster's list of members")
		},
	}
	cmd.Flags().BoolVar(&req.Commit, "commit", false, "apply at once instead of staging")
	cmd.Flags().BoolVar(&req.Discard, "discard", false, "join even if this node holds data, and lose it")
	return cmd
}

// postStaged sends a change; if it is only staged, it says what to do next.
func (a *app) postStaged(ctx context.Context, path string, body any, commit bool, said string) error {
	if commit {
		return a.Post(ctx, path, body, said)
	}
	var answer struct {
		Committed bool   `json:"committed"`
		Staged    bool   `json:"staged"`
		Plan      string `json:"plan"`
	}
	if err := a.Call(ctx, http.MethodPost, path, body, &answer); err != nil {
		return err
	}
	next := "nothing has changed yet: ringcore cluster plan shows what would, ringcore cluster commit makes it so, clear forgets it"
	a.Note("%s", a.Addressed(next))
	return a.Done("staged", answer)
}

// changing is a command that stages a change, or makes it at once with --commit.
func (a *app) changing(use, short, long, path string, fill func(req *admin.ChangeRequest, args []string) (said string, err error)) (*cobra.Command, *admin.ChangeRequest) {
	req := new(admin.ChangeRequest)
	cmd := &cobra.Command{
		Use: use, Short: short,
		RunE: func(cmd *cobra.Command, args []string) error {
			said, err := fill(req, args)
			if err != nil {
				return err
			}
			return a.postStaged(cmd.Context(), path, req, req.Commit, said)
		},
	}
	if long != "" {
		cmd.Long = short + ".\n\n" + long
	}
	cmd.Flags().BoolVar(&req.Commit, "commit", false, "apply at once; other staged changes stay staged")
	return cmd, req
}

// memberChange is a command that changes a member, NODE, or puts NEW in the place of OLD. said is the
// format of its result, with NODE, or with NEW and OLD.
func (a *app) memberChange(use, short, long, said string, forces bool) *cobra.Command {
	verb, _, _ := strings.Cut(use, " ")
	cmd, req := a.changing(use, short, long, "/v1/cluster/"+verb, func(req *admin.ChangeRequest, args []string) (string, error) {
		if len(args) == 1 {
			req.Node = args[0]
			return fmt.Sprintf(said, req.Node), nil
		}
		req.Old = args[0]
		req.New = args[1]
		return fmt.Sprintf(said, req.New, req.Old), nil
	})
	if forces { // only the operator can know that the member is stopped, so the request always says whether it is
		req.Stopped = cmd.Flags().Bool("stopped", false, "confirm that the node is stopped, and will never be started with its data directory again")
		cmd.Flags().BoolVar(&req.AcceptLoss, "accept-loss", false, "with --commit: proceed even if data is lost permanently")
	}
	return cmd
}

func (a *app) memberChanges() []*cobra.Command {
	return []*cobra.Command{
		a.memberChange("leave NODE", "Move a member's data to other nodes, and remove it", "",
			"%s is leaving; ringcore transfers shows how it goes", false),
		a.memberChange("down NODE", "Mark a member as down",
			"The node keeps its partitions and remains a member. It is marked up again as soon as it can be reached.",
			"%s is marked as down", false),
		a.memberChange("force-remove NODE", "Remove a lost member without handoff",
			"Other nodes take its partitions and fill them from the remaining replicas. Data that\n"+
				"has no other replica is lost: with --commit that requires --accept-loss.\nThe node must be stopped, or it would keep serving stale data.",
			"%s is removed; ringcore transfers shows how its slots are filled", true),
		a.memberChange("replace OLD NEW", "Move all data of OLD to NEW, and remove OLD",
			"NEW is a member that has no slots yet: one whose join is staged. Nothing else moves. If OLD cannot be\n"+
				"reached, --stopped makes it a force-replace.",
			"%s takes over from %s; ringcore transfers shows how it goes", true),
		a.memberChange("force-replace OLD NEW", "Give the partitions of a lost member to another",
			"Like force-remove, but NEW, which must have no partitions yet, takes all those of the lost member, and nothing else moves.",
			"%s has the slots of %s; ringcore transfers shows how they are filled", true),
	}
}

func (a *app) clusterSet() *cobra.Command {
	const path = "/v1/cluster/set"
	replicas, _ := a.changing("replicas N", "Set the number of replicas", "", path,
		func(req *admin.ChangeRequest, args []string) (string, error) {
			n, err := number("replicas", args[0])
			req.Replicas = &n
			return "the cluster keeps " + args[0] + " replicas of each partition", err
		})
	weight, _ := a.changing("weight NODE W", "Set a member's relative share of the ring", "", path,
		func(req *admin.ChangeRequest, args []string) (string, error) {
			w, err := number("weight", args[1])
			req.Node = args[0]
			req.Weight = &w
			return args[0] + " has the weight " + args[1], err
		})
	zone, _ := a.changing("zone NODE ZONE", "Set a member's zone", "", path,
		func(req *admin.ChangeRequest, args []string) (string, error) {
			req.Node = args[0]
			req.Zone = &args[1]
			return args[0] + " stands in zone " + args[1], nil
		})
	partitions, _ := a.changing("partitions N", "Raise the number of partitions while the cluster serves",
		"N is a power of two, at most 4096. Each node copies its records once, on its own disk; then all requests\n"+
			"wait for a moment. ringcore cluster plan shows what that costs, and ringcore cluster status how it goes.\n"+
			"Setting the present number cancels a resize.", path,
		func(req *admin.ChangeRequest, args []string) (string, error) {
			n, err := number("partitions", args[0])
			req.Partitions = &n
			return "the cluster is to have " + args[0] + " partitions; ringcore cluster status shows how it goes", err
		})
	partitions.Example = "  ringcore cluster set partitions 256\n  ringcore cluster plan\n  ringcore cluster commit --wait"
	return base.Group("set", "Change the cluster's settings", replicas, weight, zone, partitions, a.setLeaderZones(path))
}

func (a *app) setLeaderZones(path string) *cobra.Command {
	cmd, _ := a.changing("leader-zones ZONES", "Keep the leaders of exact partitions in some zones",
		"ZONES is a comma-separated list, or \"\" for none. Nodes in other zones lead only while those in these zones\n"+
			"are down, drained or slow. No data moves.", path,
		func(req *admin.ChangeRequest, args []string) (string, error) {
			if args[0] == "" {
				req.LeaderZones = &[]string{}
				return "nodes of all zones lead", nil
			}
			zones := strings.Split(args[0], ",")
			req.LeaderZones = &zones
			return "leaders are kept in the zones " + strings.Join(zones, ", "), nil
		})
	cmd.Example = "  ringcore cluster set leader-zones east-a,east-b --commit\n  ringcore cluster set leader-zones \"\" --commit"
	return cmd
}

func number(what, s string) (int, error) {
	n, err := strconv.Atoi(s)
	if err != nil {
		return 0, base.Usagef("", "%s is %q, and no number", what, s)
	}
	return n, nil
}

func (a *app) serviceCommand() *cobra.Command {
	return base.Group("service", "List, describe and remove services, change their settings, steer their deferred calls",
		a.serviceList(), a.serviceDescribe(), a.serviceSet(), a.serviceRemove(), a.serviceCheck(), a.serviceMigrate(), a.servicePurge(),
		a.serviceWorkers(),
		a.serviceCalls("pending", "List the timers, messages and tasks that have yet to run"),
		a.serviceCalls("parked", "List the parked (dead-lettered) timers, messages and tasks, with their errors"),
		a.servicePause(), a.serviceResume(), a.servicePark(),
		a.serviceUnpark("retry", "retried", "Retry parked (dead-lettered) calls, with a fresh set of tries"),
		a.serviceUnpark("drop", "dropped", "Delete parked or pending calls without running them"))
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
					running = "unknown"
					missing = "unknown"
				}
				rows.Add(s.Name, replicas, names(s.Waiting), running, missing)
				if s.UnknownFields == unknownfields.Warn {
					a.Note("service %s has unknown-fields=warn", s.Name)
				}
			}
			return base.PrintTable(a.Out, "SERVICE REPLICAS WAITING-FOR RUNS-ON MISSING-ON", rows)
		})
}

func (a *app) serviceSet() *cobra.Command {
	cmd, _ := a.changing("set SERVICE SETTING=VALUE", "Change a service's replicas or unknown-fields while it serves",
		"replicas=N needs all members up. N is at most the cluster's number of replicas. The N in the service's\n"+
			"program counts only at its first registration.\n\n"+
			"unknown-fields=refuse|warn is for a write that cannot keep a stored field which the program lacks: it fails,\n"+
			"or drops the field with a warning. Setting it prevents a rollback to release 6.", "/v1/cluster/set",
		func(req *admin.ChangeRequest, args []string) (string, error) {
			req.Service = args[0]
			said := "service " + args[0] + ": " + args[1]
			switch setting, value, _ := strings.Cut(args[1], "="); {
			case req.Service == "":
			case setting == "replicas":
				n, err := number(setting, value)
				req.Replicas = &n
				return said + "; ringcore service list shows the progress", err
			case setting == unknownfields.Name && unknownfields.Valid(value):
				req.UnknownFields = value
				return said, nil
			}
			return "", base.Usagef("write for example: ringcore service set counter replicas=3",
				"%q is not SERVICE replicas=N, nor SERVICE unknown-fields=refuse or warn", strings.Join(args, " "))
		})
	cmd.Example = "  ringcore service set counter replicas=3 --commit\n  ringcore service set counter unknown-fields=warn --commit"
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

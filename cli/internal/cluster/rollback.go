package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/release"
	"github.com/ringcore/ringcore/metadata"
)

func (a *app) clusterRollbackCheck() *cobra.Command {
	var to int
	cmd := &cobra.Command{
		Use:   "rollback-check",
		Short: "Say whether Ringcore can be rolled back, and which --hold flags keep it so",
		Long: "Say whether the cluster can go back to an earlier release of Ringcore, and which --hold flags keep it so.\n" +
			"Run it with the newer binary, also before an upgrade. It changes nothing, and does not judge changes to your\n" +
			"own services: see service check. The exit code is 0 if the rollback is possible, else 5.",
		Example: "  ringcore cluster rollback-check\n  ringcore cluster rollback-check --to 4",
		RunE: func(cmd *cobra.Command, _ []string) error {
			isEarlier := to >= 1 && to < release.Current
			if cmd.Flags().Changed("to") && !isEarlier {
				return base.Usagef(fmt.Sprintf("name a release from 1 to %d", release.Current-1), "--to %d is no earlier release", to)
			}
			r, err := a.judgeRollback(cmd.Context(), to)
			if err != nil {
				return err
			}
			if err := a.Done(rollbackText(&r), r); err != nil || r.Possible {
				return err
			}
			return &base.Failure{Code: base.ExitRefused, Err: errors.New("the rollback is not possible"), Quiet: true}
		},
	}
	cmd.Flags().IntVar(&to, "to", 0, "the release to go back to; by default the previous one, or the oldest that a member runs")
	return cmd
}

// releaseOf also works if the node that was asked is too old to say it.
func releaseOf(m *admin.MemberView) int {
	return cmp.Or(m.Release, release.Of(&metadata.Member{Caps: m.Capabilities}))
}

func releaseText(m *admin.MemberView) string {
	if number := releaseOf(m); number > 0 {
		return fmt.Sprint(number)
	}
	return "-"
}

// judgeRollback decides here and not in a node, because before an upgrade only this binary knows the new release.
func (a *app) judgeRollback(ctx context.Context, to int) (r release.Rollback, _ error) {
	var members []admin.MemberView
	if err := a.Get(ctx, "/v1/members", nil, &members); err != nil {
		return r, err
	}
	previous, newest := release.Current-1, 0
	for i := range members {
		number := max(releaseOf(&members[i]), 1)
		previous = min(previous, number)
		newest = max(newest, number)
	}
	if newest > release.Current {
		return r, base.Failf(base.ExitRefused, "run this command with that member's binary", "a member runs release %d, and this binary is of release %d", newest, release.Current)
	}
	to = cmp.Or(to, previous)
	var capabilities []admin.CapabilityView
	if err := a.Get(ctx, "/v1/capabilities", nil, &capabilities); err != nil {
		return r, err
	}
	var stored admin.StoredWorkView
	var unknown string
	if newest > to && release.NeedsCount(to) {
		switch err := a.Get(ctx, "/v1/capabilities/stored", nil, &stored); {
		case base.IsProblem(err, wire.NotFound):
			unknown = "point --endpoint at a node of release 6 or later, or run service check with the old binary"
		case err != nil:
			unknown = err.Error()
		}
	}
	return release.Judge(to, func(name string) release.Use {
		use := release.Use{Offered: offered(members, name), Stored: stored.Counts[name]}
		if i := slices.IndexFunc(capabilities, func(k admin.CapabilityView) bool { return k.Name == name }); i >= 0 {
			use.InUse = capabilities[i].InUse
			use.Unknown = unknown // a program without workflows lacks their capabilities, and has no runs to count
		}
		return use
	}), nil
}

// offered returns the version of a capability that is left once all members run this release, with their present holds.
func offered(members []admin.MemberView, name string) int {
	version := release.Supported(release.Current, name)
	for i := range members {
		if releaseOf(&members[i]) == release.Current {
			declared := metadata.Member{Caps: members[i].Capabilities}
			version = min(version, declared.Can(name))
		}
	}
	return version
}

func rollbackText(r *release.Rollback) string {
	verdict := "possible"
	if !r.Possible {
		verdict = "not possible"
	}
	lines := []string{fmt.Sprintf("a rollback to release %d is %s", r.To, verdict)}
	for _, o := range r.Obstacles {
		lines = append(lines, fmt.Sprintf("  %s: %s", o.Capability, o.Text))
	}
	flag := "--hold " + strings.Join(r.Holds, ",")
	switch {
	case len(r.Holds) > 0 && r.Held:
		lines = append(lines, "the cluster uses nothing new that would prevent it, as with "+flag)
	case len(r.Holds) > 0:
		lines = append(lines, fmt.Sprintf("to keep new features from preventing it, start the nodes of release %d with %s", release.Current, flag))
	case r.Possible:
		lines = append(lines, "no --hold is needed")
	}
	for _, cost := range r.Costs {
		lines = append(lines, "  "+cost)
	}
	for _, advice := range r.Advice {
		lines = append(lines, "if you are going to roll back, "+advice)
	}
	if len(r.Holds) > 0 {
		lines = append(lines, "when you roll back, start the old binary without --hold")
	}
	return strings.Join(lines, "\n")
}

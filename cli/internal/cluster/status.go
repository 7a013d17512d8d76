package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
)

// statusNamed is how many partitions a line of cluster status names.
const statusNamed = 16

const statusColumns = `The first table lists the members:

  STATUS       joining, valid, leaving, exiting, or down if it was marked so
  UP           whether this node can reach it
  ZONE         its failure domain; replicas are spread over zones
  WEIGHT       its share of the ring, relative to the others
  OWNED        partitions for which it is the first replica
  SLOTS        partitions of which it has a replica
  RAFT         its part in committing changes of the ring

The second table counts exact (strongly consistent) partitions, for each service separately.
An idle partition needs no leader.

  LEADS        partitions that it leads
  FAILED-OVER  those that it leads in place of their owner, or of the preferred replica in the leader zones
  LEASED       those that were used just now, so that it answers reads without asking a majority
  MAX-TERM     the highest term among them; each election raises a partition's term
  ELECTIONS    elections that it has won since its start
  HAND-OVERS   times that it has passed leadership on since its start, as for a drain or a transfer`

func (a *app) clusterStatus() *cobra.Command {
	return &cobra.Command{
		Use:   "status",
		Short: "Show the cluster's health; exit code 3 if something is wrong",
		Long: "Show the cluster's health, members and transfers, what waits for whom, and what to do. The first word is the level:\n\n" +
			"  healthy      the next node of a rolling restart may be stopped, unless a warning says otherwise; exit code 0\n" +
			"  degraded     all data is served, but a node is down, catches up or fails a check, timers are overdue,\n" +
			"               or the archive is late or cannot be restored; exit code 3\n" +
			"  unavailable  some partitions have no majority of readable replicas, or none whose Lead works; exit code 3\n\n" + statusColumns,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var s admin.StatusView
			if err := a.Get(cmd.Context(), "/v1/cluster/status", nil, &s); err != nil {
				return err
			}
			compareClock(&s, time.Now())
			err := a.Print(s, func() error { return a.printStatus(&s) })
			if err == nil && !s.Healthy {
				err = &base.Failure{Code: base.ExitUnhealthy, Err: errors.New(strings.Join(s.Reasons, "; ")), Quiet: true}
			}
			return err
		},
	}
}

func (a *app) printStatus(s *admin.StatusView) error {
	level := base.LevelOf(s.Level, s.Healthy)
	reasons := ""
	if !s.Healthy {
		reasons = ": " + strings.Join(s.Reasons, "; ")
	}
	if err := base.PrintStyled(a.Out, base.StateStyle(level), level, reasons); err != nil {
		return err
	}
	for _, b := range s.Failing {
		if err := base.PrintStyled(a.Out, base.StyleYellow, "warning:", " "+b.Failure()); err != nil {
			return err
		}
	}
	fmt.Fprintln(a.Out)
	if a.ContextName != "" {
		fmt.Fprintf(a.Out, "context    %s\n", a.ContextName)
	}
	fmt.Fprintf(a.Out, "cluster    %s\nepoch      %d\npartitions %d with %s replicas\ntransfers  %s\n\n",
		s.ClusterID, s.Epoch, s.Partitions, replicasKept(s), base.MovingLine(s.Moving, s.Transfers.Change))
	var rows base.Rows
	for _, m := range s.Members {
		rows.Add(m.Name, m.Status, m.Up, base.Dash(m.Zone), m.Weight, changedTo(m.Owned, m.PendingOwned), changedTo(m.Slots, m.PendingSlots),
			raftRole(&m))
	}
	if err := base.PrintTable(a.Out, "NAME STATUS UP ZONE WEIGHT OWNED SLOTS RAFT", rows, "WEIGHT", "ZONE"); err != nil {
		return err
	}
	if err := a.printLeaders(s.Leaders, s.Idle); err != nil {
		return err
	}
	if lines := statusLines(s); len(lines) > 0 {
		fmt.Fprintf(a.Out, "\n%s\n", a.Addressed(strings.Join(lines, "\n")))
	}
	return nil
}

// replicasKept is the number of replicas, which too few nodes cannot reach.
func replicasKept(s *admin.StatusView) string {
	nodes := 0
	for _, m := range s.Members {
		if m.Slots > 0 || m.PendingSlots > 0 {
			nodes++
		}
	}
	if nodes > 0 && nodes < s.Replicas {
		return fmt.Sprintf("%d of %d", nodes, s.Replicas)
	}
	return strconv.Itoa(s.Replicas)
}

// statusLines say what waits for whom, and what is not as it should be; none if there is nothing.
func statusLines(s *admin.StatusView) []string {
	var lines []string
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	if s.Standby != nil {
		add("role       %s", s.Standby.Summary())
		for clause := range strings.SplitSeq(s.Standby.Advice, "; ") {
			if clause != "" {
				add("           %s", clause)
			}
		}
	}
	if len(s.LeaderZones) > 0 {
		add("leaders    are kept in the zones %s", strings.Join(s.LeaderZones, ", "))
	}
	if r := s.Transfers.Resize; r != nil {
		add("resize     %s", r.About)
		for _, w := range r.Waits {
			add("           waits: %s", w)
		}
		if r.Tries > 0 {
			add("           try %d; the last was given up: %s", r.Tries+1, r.Setback)
		}
	}
	for _, w := range s.Waiting {
		add("waiting    for %s: %s", cmp.Or(w.For, "a leader"), w.About)
		for clause := range strings.SplitSeq(w.Help, "; ") {
			add("           %s", clause)
		}
	}
	for _, m := range s.Members {
		if m.Slow != nil && m.Up {
			add("slow       %s: %s", m.Name, m.Slow.About)
			for clause := range strings.SplitSeq(m.Slow.Help, "; ") {
				add("           %s", clause)
			}
		}
	}
	for _, h := range s.Hints {
		add("hints      for %s: %d records in %d stores, kept by %s; delivered when it is up", h.For, h.Records, h.Slots, strings.Join(h.Holders, ", "))
	}
	if len(s.Live.Unreadable) > 0 {
		add("replicas   none lives of partition %s", numbers(s.Live.Unreadable))
	}
	if len(s.Live.Minority) > len(s.Live.Unreadable) {
		add("replicas   no live majority for partition %s", numbers(s.Live.Minority))
	}
	for _, x := range s.Slots {
		reason := ""
		if x.Reason != "" {
			reason = ": " + x.Reason
		}
		add("slots      %s of service %s on %s, partition %s%s", x.State, x.Service, x.Node, numbers(x.Partitions), reason)
	}
	for _, c := range s.Checks {
		add("check      %s of %s: %s", c.Name, c.Node, c.Detail)
	}
	if len(s.Silent) > 0 {
		add("silent     %s did not say how they do within a second", strings.Join(s.Silent, ", "))
	}
	for _, w := range s.Warnings {
		add("warning    %s", w)
	}
	if s.Outgrown != "" {
		add("advice     %s", s.Outgrown)
	}
	if len(s.Staged) > 0 {
		add("staged     %s", strings.Join(s.Staged, "; "))
		add("           review, then commit or clear: ringcore cluster plan")
	}
	return lines
}

// numbers are the first few of all, with ranges.
func numbers(all []int) string {
	var parts []string
	for i := 0; i < len(all); {
		end := i
		for end+1 < len(all) && all[end+1] == all[end]+1 {
			end++
		}
		if len(parts) == statusNamed {
			parts = append(parts, fmt.Sprintf("and %d more", len(all)-i))
			break
		}
		part := strconv.Itoa(all[i])
		if end > i {
			part += "-" + strconv.Itoa(all[end])
		}
		parts = append(parts, part)
		i = end + 1
	}
	return strings.Join(parts, ", ")
}

// printLeaders prints a table of the nodes that have led exact partitions, if there are any.
func (a *app) printLeaders(leaders []admin.LeaderView, idle int) error {
	if len(leaders) == 0 {
		return nil
	}
	var rows base.Rows
	for _, l := range leaders {
		rows.Add(l.Node, l.Partitions, l.FailedOver, l.Leased, l.Term, l.Elections, l.HandOvers)
	}
	fmt.Fprintln(a.Out)
	if err := base.PrintTable(a.Out, "NAME LEADS FAILED-OVER LEASED MAX-TERM ELECTIONS HAND-OVERS", rows, "HAND-OVERS", "ELECTIONS"); err != nil {
		return err
	}
	if idle > 0 {
		fmt.Fprintf(a.Out, "Idle partitions: %d; each elects a leader at its next request. ", idle)
	}
	_, err := fmt.Fprintln(a.Out, "--help explains the columns.")
	return err
}

// vnodeState is a vnode's state, with its role and term if it has them.
func vnodeState(state string, g *admin.ConsensusView) string {
	if g == nil {
		return base.Dash(state)
	}
	return fmt.Sprintf("%s,%s@%d", state, g.Role, g.Term)
}

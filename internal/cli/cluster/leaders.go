package cluster

import (
	"fmt"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/cli/base"
)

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

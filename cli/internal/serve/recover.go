package serve

import (
	"errors"
	"fmt"
	"strconv"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
)

func (a *app) recoverCommand() *cobra.Command {
	var dir string
	var yes, acceptLoss bool
	cmd := &cobra.Command{
		Use:   "recover --data-dir DIR [--yes]",
		Short: "Recover the cluster from a stopped node after losing most raft voters",
		Long: `When most raft voters are lost for good, or have lost raft's log, data is still served
but the ring cannot change. Stop one surviving node and run this command on it. It becomes the only
voter; members, ring and data are kept. Then start it: the other survivors follow automatically, and
new voters are chosen. Finally remove or replace the lost nodes.

It is also the way out if the status says that the metadata has two histories. Run it on the node
that the status names, while the others keep running.

Do not start the lost nodes where they cannot reach a survivor. They would form their old majority
and serve as a second cluster. On first contact they rejoin, or stop if their ring has changed.

If another survivor has newer metadata, run the command there instead. After a power failure, every
node's metadata may be older than its records. --accept-loss then continues from this node's metadata.
Partitions that moved after it was written are lost, and the nodes involved stop and keep their files.

Without --yes this is a dry run.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if dir == "" {
				return base.Usagef("pass --data-dir DIR of the stopped node", "there is no data directory")
			}
			if used, _ := traces(dir); !used {
				return base.Failf(base.ExitFailed, "pass the --data-dir with which the node is started", "%s holds no node", dir)
			}
			survey, err := node.Recover(cmd.Context(), a.Env, dir, yes, acceptLoss)
			done := yes && err == nil
			switch {
			case len(survey.Members) == 0:
			case a.JSON():
				if err := a.PrintJSON(surveyJSON(&survey, done)); err != nil {
					return err
				}
			default:
				a.printSurvey(&survey, done)
			}
			return recoverFailure(err, yes)
		},
	}
	cmd.Flags().StringVar(&dir, "data-dir", "", "data directory of the stopped node (required)")
	cmd.Flags().BoolVar(&yes, "yes", false, "recover; without it, only show what would happen")
	cmd.Flags().BoolVar(&acceptLoss, "accept-loss", false, "proceed even if newer metadata exists or existed")
	return cmd
}

// recoverFailure gives err its exit code and hint. To have only looked is no success.
func recoverFailure(err error, yes bool) error {
	switch {
	case err == nil && yes:
		return nil
	case err == nil:
		return base.Failf(base.ExitRefused, "pass --yes to do it", "nothing has been changed")
	case errors.Is(err, syscall.EWOULDBLOCK):
		return &base.Failure{Code: base.ExitRefused, Err: err, Hint: "stop the node first: recover needs its files for itself"}
	case errors.Is(err, &wire.Error{Code: wire.DataLoss}):
		return &base.Failure{Code: base.ExitRefused, Err: err, Hint: "if that cannot be, --accept-loss does without the changes that this node does not know"}
	case errors.Is(err, &wire.Error{Code: wire.Refused}):
		return &base.Failure{Code: base.ExitRefused, Err: err}
	}
	return err
}

func surveyJSON(s *node.Survey, done bool) map[string]any {
	members := []map[string]any{}
	for _, m := range s.Members {
		members = append(members, map[string]any{"name": m.Name, "addr": m.Addr, "voter": m.Voter, "self": m.Self, "answers": m.Answers, "epoch": m.Epoch})
	}
	return map[string]any{
		"node": s.Name, "cluster_id": s.ClusterID, "generation": s.Generation, "epoch": s.Epoch, "recovered": done, "members": members,
	}
}

func (a *app) printSurvey(s *node.Survey, done bool) {
	var rows base.Rows
	for _, m := range s.Members {
		state, epoch := "does not answer", "-"
		switch {
		case m.Self:
			state = "this node"
			epoch = strconv.FormatUint(s.Epoch, 10)
		case m.Answers:
			state = "answers"
			epoch = strconv.FormatUint(m.Epoch, 10)
		}
		rows.Add(m.Name, m.Addr, m.Voter, state, epoch)
	}
	_ = base.PrintTable(a.Out, "NAME ADDR VOTER STATE EPOCH", rows)
	if done {
		fmt.Fprintf(a.Out, "cluster %s begins generation %d with %s as the only voter: start it, and the others follow\n", s.ClusterID, s.Generation, s.Name)
		return
	}
	fmt.Fprintf(a.Out, "would begin generation %d of cluster %s, as %s knows it, with %s as the only voter;\n"+
		"members and data stay, open transfers are begun anew, what the lost voters alone have committed is lost\n", s.Generation, s.ClusterID, s.Name, s.Name)
}

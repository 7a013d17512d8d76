package admin

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ringcore/ringcore/internal/membercaps"
	"github.com/ringcore/ringcore/internal/platform/system"
)

// RaftView is what the status says of the raft group that commits the cluster's metadata. Its voters and its leader are among
// the members.
type RaftView struct {
	VotersWanted int       `json:"voters_wanted,omitempty"` // how many members should vote
	Fork         *ForkView `json:"fork,omitempty"`          // set if the metadata has two histories
}

// ForkView says that the cluster's metadata has two histories. It cannot change until an operator has run a recovery.
type ForkView struct {
	Evidence string `json:"evidence"`
	Node     string `json:"node"`     // where to run the recovery: a node with the newest metadata
	Epoch    uint64 `json:"epoch"`    // of that node's metadata
	DataDir  string `json:"data_dir"` // of that node
}

// assessRaft adds the causes and the advice for a fork, for too few voters, and for lost logs that wait for an upgrade.
func (s *StatusView) assessRaft() {
	if f := s.Raft.Fork; f != nil {
		s.Causes = append(s.Causes, Cause{Kind: "leader", Severity: Degraded, About: "the metadata has two histories: nothing can be changed"})
		s.Waiting = slices.Insert(s.Waiting, 0, WaitView{
			About: "every change of the ring waits for a recovery, because " + f.Evidence,
			Help: fmt.Sprintf("to keep the history of %s, %s; then start it again, and the others follow; "+
				"afterwards check the latest changes of members, buckets and users, and repeat those that are missing", f.Node, recoverAdvice(f.Node, f.DataDir)),
		})
		return
	}
	voters, _ := s.voters()
	if len(voters) < s.Raft.VotersWanted {
		about := fmt.Sprintf("raft has %s, and needs %d", counted(len(voters), "voter"), s.Raft.VotersWanted)
		s.Causes = append(s.Causes, Cause{Kind: "leader", Severity: Degraded, About: about})
		s.Waiting = append(s.Waiting, WaitView{
			About: about,
			Help: "the leader promotes members within seconds, if they are up and take its log; " +
				"start those that are down, and look in the logs of the others for errors of raft or of the disk",
		})
	}
	s.waitForUpgrades()
}

// waitForUpgrades names the node that must be upgraded before a lost log of raft can be replaced.
func (s *StatusView) waitForUpgrades() {
	i := slices.IndexFunc(s.Members, func(m MemberView) bool { return m.Leader })
	if i < 0 {
		return
	}
	for _, lost := range s.Members {
		if s.hasRaftLog(lost.Name) {
			continue
		}
		for _, m := range []MemberView{lost, s.Members[i]} {
			if version, _ := membercaps.Newest(m.Capabilities, membercaps.LogReplacement); version == 0 {
				s.Waiting = append(s.Waiting, WaitView{
					For:   m.Name,
					About: lost.Name + " waits for a new log of raft, which needs release 9 there and on raft's leader",
					Help:  "upgrade " + m.Name + ", and start it without a hold of " + membercaps.LogReplacement,
				})
			}
		}
	}
}

// cannotCommit reports whether no change of the cluster can be committed, so that none should be advised.
func (s *StatusView) cannotCommit() bool { return s.majorityLost() || s.Raft.Fork != nil }

func recoverAdvice(node, dataDir string) string {
	return fmt.Sprintf("stop %s and run on its machine: ringcore recover --data-dir %s --yes",
		cmp.Or(node, "this node"), system.ShellWord(cmp.Or(dataDir, "DIR")))
}

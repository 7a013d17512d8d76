package admin

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/metadata/ring"
)

// Advice, in WaitView.Help, is a list of clauses separated by "; ". A clause that recommends a
// command ends with it, and the command is accepted as printed in the state that it was made for.

// waitForLeader adds what to do while there is no leader.
func (s *StatusView) waitForLeader() {
	voters, down := s.voters()
	help := []string{"one is elected within seconds while most of the voters are up: " + strings.Join(voters, ", ")}
	if s.majorityLost() && !slices.ContainsFunc(down, s.runsBehindBrokenLink) {
		self := cmp.Or(s.Node, "this node")
		help = []string{fmt.Sprintf("most of the voters (%s) must be up: start %s again", strings.Join(voters, ", "), strings.Join(down, ", "))}
		if slices.ContainsFunc(s.Checks, func(c NodeCheck) bool { return c.Name == "peers" && c.Node == s.Node }) {
			help = append(help, "if they run at new addresses, restart "+self+" with --join and the --addr of one of them")
		} else {
			help = append(help, "if they run, check the network between them and "+self)
		}
		help = append(help, "only if they are lost for good, "+recoverAdvice(s.Node, s.DataDir))
	}
	if lost := slices.DeleteFunc(slices.Clone(voters), s.hasRaftLog); 2*len(lost) >= len(voters) && len(lost) > 0 {
		help = []string{
			fmt.Sprintf("too few of the voters (%s) can vote: %s lost raft's log, and the readiness check called raft names the file", strings.Join(voters, ", "), strings.Join(lost, ", ")),
			"if a volume is not mounted there, mount it and restart the node",
		}
		if len(down) > 0 {
			help = append(help, "first start "+strings.Join(down, ", ")+", which may know later changes of the ring")
		}
		help = append(help, "otherwise "+recoverAdvice(s.Node, s.DataDir), "then start it again: all records are kept")
	}
	s.Waiting = slices.Insert(s.Waiting, 0, WaitView{About: "every change of the ring waits for a leader", Help: strings.Join(help, "; ")})
}

// hasRaftLog is false for a node that runs, but cannot vote because it has lost raft's log.
func (s *StatusView) hasRaftLog(name string) bool {
	return !slices.ContainsFunc(s.Checks, func(c NodeCheck) bool { return c.Name == "raft" && c.Node == name })
}

// waitForFiles adds what to do about lost records whose fate is open, because other replicas have not answered.
func (s *StatusView) waitForFiles() {
	partitions := make(map[string]int)
	for _, x := range s.Slots {
		for _, p := range x.Partitions {
			if x.State == "lost" && slices.Contains(s.Live.Minority, p) && !s.awaitsAcceptance(x.Service, p) {
				partitions[x.Node]++
			}
		}
	}
	for _, node := range slices.Sorted(maps.Keys(partitions)) {
		s.Waiting = append(s.Waiting, WaitView{
			For:   node,
			About: fmt.Sprintf("the records of %s are damaged or missing there", counted(partitions[node], "slot")),
			Help: "they are rebuilt if enough other replicas have them, so start the nodes that are down; " +
				"if a volume is not mounted or files were moved, stop " + node + ", put them back and start it",
		})
	}
}

func (s *StatusView) voters() (all, down []string) {
	for _, m := range s.Members {
		if m.Voter {
			all = append(all, m.Name)
			if !m.Up {
				down = append(down, m.Name)
			}
		}
	}
	return all, down
}

func (s *StatusView) majorityLost() bool {
	voters, down := s.voters()
	able := slices.DeleteFunc(slices.Clone(voters), func(name string) bool { return slices.Contains(down, name) || !s.hasRaftLog(name) })
	return len(able) < len(voters) && 2*len(able) <= len(voters)
}

// waitForMembers adds what waits for each member that cannot be reached, and what to do.
func (s *StatusView) waitForMembers() {
	spares := s.spares()
	for _, m := range s.Members {
		if m.Up || m.Status == "left" {
			continue
		}
		i := slices.IndexFunc(s.Waiting, func(w WaitView) bool { return w.For == m.Name })
		if i < 0 {
			i = len(s.Waiting)
			s.Waiting = append(s.Waiting, WaitView{For: m.Name})
		}
		w := &s.Waiting[i]
		var about []string
		if w.Partitions > 0 {
			about = append(about, counted(w.Partitions, "partition")+" cannot move on without it")
		}
		if m.Status == "leaving" {
			about = append(about, "its leave waits for itself")
		}
		if m.Slots > 0 {
			about = append(about, counted(m.Slots, "slot")+" away until it is back")
		}
		w.About = cmp.Or(strings.Join(about, "; "), "nothing else waits for it")
		if s.runsBehindBrokenLink(m.Name) {
			w.Help = fmt.Sprintf("%s runs, so do not remove it; check the firewalls and routes between the other nodes and %s", m.Name, m.Addr)
			continue
		}
		w.Help = strings.Join(append([]string{"start " + m.Name + " again"}, s.ifLost(m.Name, &spares)...), "; ")
	}
}

// runsBehindBrokenLink reports whether a member is known to run, because one direction of a link with it works.
func (s *StatusView) runsBehindBrokenLink(name string) bool {
	return slices.ContainsFunc(s.Cuts, func(x CutView) bool { return x.From == name || x.To == name })
}

// ifLost is the advice for a member that does not come back. It may use up one of spares.
// Removals are only staged, so that the plan shows what they would lose.
func (s *StatusView) ifLost(name string, spares *[]string) []string {
	const lost, review = "if it is lost for good", "review and commit: ringcore cluster plan"
	removes := func(change string) bool {
		return change == "force-remove "+name || strings.HasPrefix(change, "force-replace "+name+" by ")
	}
	stays := func(m MemberView) bool { return m.Name != name && m.Status == "valid" }
	switch {
	case s.cannotCommit():
		return nil
	case slices.Contains(s.Staged, "join "+name):
		return []string{lost + ", drop the plan that has its join: ringcore cluster clear"}
	case slices.ContainsFunc(s.Staged, removes):
		return []string{lost + ", its removal is staged, so " + review}
	case len(*spares) > 0:
		spare := (*spares)[0]
		*spares = (*spares)[1:]
		return []string{fmt.Sprintf("%s: ringcore cluster force-replace %s %s --stopped", lost, name, spare), "then " + review}
	case !slices.ContainsFunc(s.Members, stays):
		return []string{lost + ", first let a new node join: no other member stays"}
	}
	return []string{
		fmt.Sprintf("%s: ringcore cluster force-remove %s --stopped", lost, name),
		fmt.Sprintf("or, to give its slots to a new node, stage that node's join and force-replace %s with it", name),
		"then " + review,
	}
}

// spares are the nodes that can replace another: their join is staged, and they replace nobody yet.
func (s *StatusView) spares() (names []string) {
	for _, m := range s.Members {
		taken := slices.ContainsFunc(s.Staged, func(change string) bool { return strings.HasSuffix(change, " by "+m.Name) })
		if m.Up && !taken && slices.Contains(s.Staged, "join "+m.Name) {
			names = append(names, m.Name)
		}
	}
	return names
}

// waitForServices adds causes and advice for the services that some members do not run.
func (s *StatusView) waitForServices() {
	for i := range s.Services {
		svc := &s.Services[i]
		cause := Cause{Kind: "service", Severity: Degraded, About: fmt.Sprintf("service %s is not running on %s", svc.Name, strings.Join(svc.Missing, ", "))}
		if len(svc.Missing) == 1 {
			cause.Node = svc.Missing[0]
		}
		if svc.Unserved > 0 {
			cause.Severity = Unavailable
			cause.About += ": its calls fail in " + counted(svc.Unserved, "partition")
		}
		s.Causes = append(s.Causes, cause)
		for _, m := range s.Members {
			if !m.Up || !slices.Contains(svc.Missing, m.Name) {
				continue
			}
			about := "it does not run service " + svc.Name
			if svc.Blocked > 0 {
				about += "; " + counted(svc.Blocked, "partition") + " cannot move without that service"
			}
			if m.Status == "leaving" {
				about += "; its leave waits for that"
			}
			s.Waiting = append(s.Waiting, WaitView{For: m.Name, Partitions: svc.Blocked, About: about, Help: s.serviceHelp(svc, m.Name)})
		}
	}
}

func (s *StatusView) serviceHelp(svc *ServiceView, node string) string {
	const review = "review and commit: ringcore cluster plan"
	help := fmt.Sprintf("restart %s with a program that has service %s", node, svc.Name)
	switch {
	case !svc.Removable || s.cannotCommit():
		return help
	case slices.Contains(s.Staged, "remove service "+svc.Name):
		return help + "; or delete the service with its data, which is staged, so " + review
	}
	return fmt.Sprintf("%s; or delete the service with its data: ringcore service remove %s; then %s", help, svc.Name, review)
}

// stuckSeconds is how long a transfer may make no progress before it is reported as stuck. The
// leader aborts it later.
const stuckSeconds = 30

// driver is the node that carries the transfer out; empty if that is not one of the ring's steps.
func (t *TransferView) driver() string {
	switch ring.StepKind(t.Kind) {
	case ring.StepMove, ring.StepSwap, ring.StepDrop:
		return t.From
	case ring.StepAdd:
		return t.To
	}
	return ""
}

// waitForStuck adds causes and advice for live nodes whose transfers are stuck.
func (s *StatusView) waitForStuck() {
	partitions, longest := map[string]int{}, map[string]int64{}
	for i := range s.Transfers.Active {
		t := &s.Transfers.Active[i]
		node := t.driver()
		if t.StillS < stuckSeconds || !s.up(node) {
			continue
		}
		partitions[node]++
		longest[node] = max(longest[node], t.StillS)
	}
	for _, node := range slices.Sorted(maps.Keys(partitions)) {
		about := fmt.Sprintf("%s that it drives are stuck: nothing has happened for %d s", counted(partitions[node], "transfer"), longest[node])
		s.Causes = append(s.Causes, Cause{"transfer", Degraded, node, fmt.Sprintf("%s of %s are stuck", counted(partitions[node], "transfer"), node)})
		help := "see its log for a vnode or a disk that hangs, and start it again: its transfers are begun anew"
		s.Waiting = append(s.Waiting, WaitView{For: node, Partitions: partitions[node], About: about, Help: help})
	}
}

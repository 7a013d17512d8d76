package admin

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/metadata/ring"
)

// StatusView is the answer to GET /v1/cluster/status: the state of the cluster, as one node sees
// it.
type StatusView struct {
	Healthy    bool          `json:"healthy"` // level is healthy: the next node of a rolling restart may be stopped, unless needed lists it
	Level      string        `json:"level"`   // healthy, degraded (all data is served) or unavailable (some is not)
	Reasons    []string      `json:"reasons"` // why it is not healthy
	Causes     []Cause       `json:"causes"`  // the reasons in structured form
	ClusterID  string        `json:"cluster_id"`
	Epoch      uint64        `json:"epoch"`
	Partitions int           `json:"partitions"`
	Replicas   int           `json:"replicas"`
	Members    []MemberView  `json:"members"`
	Transfers  TransfersView `json:"transfers"`
	Moving     MovingView    `json:"moving"`
	Waiting    []WaitView    `json:"waiting"`
	Hints      []HintsView   `json:"hints"`
	Live       LiveView      `json:"live"`
	Slots      []SlotsView   `json:"slots"`              // slots that serve no reads although their node is up
	Checks     []NodeCheck   `json:"checks"`             // the nodes' failing checks
	Silent     []string      `json:"silent"`             // members that are up but did not report
	Staged     []string      `json:"staged"`             // staged, uncommitted changes
	Node       string        `json:"node,omitempty"`     // the node that answers
	DataDir    string        `json:"data_dir,omitempty"` // its data directory, while there is no leader

	Warnings []string `json:"warnings,omitempty"` // problems that do not affect health yet, such as expiring certificates
	Outgrown string   `json:"outgrown,omitempty"` // advice, if the ring has too few partitions for its members

	Failing []BucketTraffic `json:"failing,omitempty"` // buckets with many errors in the last minute; they do not affect the level

	Leaders []LeaderView `json:"leaders,omitempty"` // the nodes that have led exact partitions since their start
	Idle    int          `json:"idle,omitempty"`    // exact partitions that are available, and elect a leader at their next request

	Services []ServiceView `json:"services,omitempty"` // the services that some members do not run

	Paused  []PauseView   `json:"paused,omitempty"`  // the services whose deferred calls are paused; they do not affect the level
	Overdue []OverdueView `json:"overdue,omitempty"` // the others whose timers are late by 30 s or more

	Handlers []HandlerView `json:"handlers,omitempty"` // that hang, were abandoned, have ended a process or overload a partition, and each Lead that fails

	Workers map[string]int `json:"workers,omitempty"` // those seen in the last minute, by service; 0 if it has remote tasks and no worker

	Clock *ClockView `json:"clock,omitempty"` // older nodes leave it out

	Cuts   []CutView    `json:"cuts,omitempty"`   // links that work in one direction only
	Needed []NeededView `json:"needed,omitempty"` // nodes whose stop would end a majority

	Losses []LossView `json:"losses,omitempty"` // partitions that wait for lost records, or for an operator to accept their loss

	Standby *StandbyView `json:"standby,omitempty"` // unless the cluster is a primary without an archive

	Archiver *ArchiverFailure `json:"archiver,omitempty"` // while an archiver stores nothing, and can say why

	Raft RaftView `json:"raft,omitzero"` // older nodes leave it out

	LeaderZones []string `json:"leader_zones,omitempty"` // the zones whose nodes lead while they can

	Findings []Finding `json:"findings,omitzero"` // all causes, warnings and advice in one form; older nodes leave it out

	warned []Finding // the source of Warnings, and of the warnings among Findings; see Warn
}

// MovingView adds up the transfers under way.
type MovingView struct {
	Active     int     `json:"active"`
	Waiting    int     `json:"waiting"` // steps that have not begun
	RecordsPer int64   `json:"records_per_s"`
	BytesPerS  int64   `json:"bytes_per_s"`
	ETAS       int64   `json:"eta_s"`             // seconds until all are done; 0 if not known
	Percent    float64 `json:"percent,omitempty"` // progress of the whole ring change
}

// WaitView describes the work that is blocked on one node, with advice.
type WaitView struct {
	For        string `json:"for"`        // node name; empty for the leader
	Partitions int    `json:"partitions"` // partitions whose transfers are blocked
	About      string `json:"about"`
	Help       string `json:"help"`
}

// HintsView are the hints that are to be delivered to one node.
type HintsView struct {
	For     string   `json:"for"`
	Holders []string `json:"holders"`
	Slots   int      `json:"slots"` // hint stores, summed over all holders
	Records int64    `json:"records"`
}

// LiveView summarizes the partitions that lack live replicas. A replica is live if it is readable
// and its node is up.
type LiveView struct {
	Short      int   `json:"short"`             // partitions with too few live replicas, because a node is down or no transfer will add one
	Minority   []int `json:"minority"`          // partitions without a live majority: majority requests fail
	Unreadable []int `json:"unreadable"`        // partitions without a live replica
	Filling    int   `json:"filling,omitempty"` // partitions that need all live replicas for a majority until a new one is filled

	ShortPartitions []int `json:"short_partitions,omitempty"` // those that short counts
}

// SlotsView groups the slots of one node that serve no reads for the same reason.
type SlotsView struct {
	Node       string `json:"node"`
	Service    string `json:"service"`
	State      string `json:"state"` // catching up, waiting, lost, or behind: only its log is not up to date
	Reason     string `json:"reason"`
	Partitions []int  `json:"partitions"`
	Added      bool   `json:"added,omitempty"` // a transfer is adding them: no read counts on them yet
}

// NodeCheck is a check of one node.
type NodeCheck struct {
	Node string `json:"node"`
	Check
}

func (a *api) getStatus(r *http.Request) (any, error) {
	s, err := a.node.Status(r.Context())
	if err != nil {
		return nil, err
	}
	s.hideHandlerKeys(r)
	s.Failing = readable(r, s.Failing)
	s.Assess()
	s.redactFindings()
	return s, nil
}

// Assess derives the health, its causes and the advice from the other fields. It may be called again.
func (s *StatusView) Assess() {
	s.fillEmpty()
	s.Moving = s.Transfers.moving()
	s.Waiting = slices.DeleteFunc(s.Waiting, func(w WaitView) bool { return w.Help != "" && (w.For == "" || s.up(w.For)) })
	leader := slices.ContainsFunc(s.Members, func(m MemberView) bool { return m.Leader })
	if !leader && s.Raft.Fork == nil {
		s.waitForLeader()
	}
	s.Causes = append(append(s.clusterCauses(leader), s.slowCauses()...), s.nodeCauses()...)
	if s.Standby != nil && s.Standby.Role == IsRestoring {
		s.Causes = append(s.Causes, Cause{Kind: "restore", Severity: Unavailable, About: "a restore is unfinished"})
	}
	s.Causes = append(s.Causes, s.supersededCauses()...)
	s.Causes = append(s.Causes, s.resizeCauses()...)
	s.Causes = append(s.Causes, s.overdueCauses()...)
	s.Causes = append(s.Causes, s.archiveCauses()...)
	s.Causes = append(s.Causes, s.handlerCauses()...)
	s.assessRaft()
	s.waitForStuck()
	s.waitForMembers()
	s.waitForServices()
	s.waitForLosses()
	s.waitForFiles()
	s.Level = Healthy
	s.Reasons = []string{}
	for _, c := range s.Causes {
		s.Reasons = append(s.Reasons, c.About)
		if s.Level != Unavailable {
			s.Level = c.Severity
		}
	}
	s.Healthy = s.Level == Healthy
	s.setWarnings(s.warnings())
	s.listFindings(s.warned)
}

func (s *StatusView) up(name string) bool {
	return slices.ContainsFunc(s.Members, func(m MemberView) bool { return m.Name == name && m.Up })
}

// moving has the figures of the change under way, else the sum of the active transfers.
func (v *TransfersView) moving() MovingView {
	m := MovingView{Active: len(v.Active), Waiting: v.Waiting}
	if c := v.Change; c != nil {
		m.Percent = c.Percent
		m.RecordsPer = c.RecordsPerS
		m.BytesPerS = c.BytesPerS
		m.ETAS = c.ETAS
		return m
	}
	for i := range v.Active {
		t := &v.Active[i]
		m.BytesPerS += t.BytesPerS
		if t.Bytes > 0 {
			m.RecordsPer += int64(float64(t.Records) * float64(t.BytesPerS) / float64(t.Bytes))
		}
		if m.Waiting == 0 {
			m.ETAS = max(m.ETAS, t.ETAS)
		}
	}
	return m
}

// fillEmpty makes absent lists [] in JSON.
func (s *StatusView) fillEmpty() {
	s.Members = orEmpty(s.Members)
	s.Transfers.Active = orEmpty(s.Transfers.Active)
	s.Waiting = orEmpty(s.Waiting)
	s.Hints = orEmpty(s.Hints)
	s.Slots = orEmpty(s.Slots)
	s.Checks = orEmpty(s.Checks)
	s.Silent = orEmpty(s.Silent)
	s.Staged = orEmpty(s.Staged)
	s.Live.Minority = orEmpty(s.Live.Minority)
	s.Live.Unreadable = orEmpty(s.Live.Unreadable)
}

// counted formats n with noun, in the plural if needed.
func counted(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}

// Alive holds the replica counts of one partition.
type Alive struct {
	Wanted, List, Readable int  // replicas wanted, assigned, and not catching up
	Up, Live               int  // replicas on nodes that are up, among List and among Readable
	Moving                 bool // a transfer is to change the list, and all nodes that it needs are up
}

// Count adds partition p.
func (v *LiveView) Count(p int, a Alive) {
	if a.Live < a.Wanted && (a.Up < a.List || !a.Moving) {
		v.Short++
	}
	if a.Up < ring.Majority(a.List) || a.Live < ring.Majority(a.Readable) {
		v.Minority = append(v.Minority, p)
	}
	if a.Live == 0 {
		v.Unreadable = append(v.Unreadable, p)
	}
}

// Cause is one reason why the cluster is not healthy.
type Cause struct {
	Kind     string `json:"kind"`           // member, link, leader, partition, vnode, service, transfer, check, slow, handler, timers, restore, role or archive: what it is about
	Severity string `json:"severity"`       // degraded: all requests are served; unavailable: some cannot be
	Node     string `json:"node,omitempty"` // the affected node, if any
	About    string `json:"about"`          // human-readable description
}

// The levels of a StatusView. The last two are also the severities of a Cause.
const (
	Healthy     = "healthy"
	Degraded    = "degraded"
	Unavailable = "unavailable"
)

// clusterCauses are the causes that follow from membership and the ring.
func (s *StatusView) clusterCauses(leader bool) []Cause {
	causes := []Cause{}
	add := func(kind, severity, node, format string, args ...any) {
		causes = append(causes, Cause{kind, severity, node, fmt.Sprintf(format, args...)})
	}
	for _, m := range s.Members {
		switch {
		case m.Status == "left":
		case m.Status == "down":
			add("member", Degraded, m.Name, "%s is marked as down", m.Name)
		case !m.Up:
			add("member", Degraded, m.Name, "%s cannot be reached", m.Name)
		}
	}
	for _, x := range s.Cuts {
		add("link", Degraded, x.To, "%s cannot connect to %s, although %[2]s connects to %[1]s", x.From, x.To)
	}
	if !leader {
		add("leader", Degraded, "", "no leader is known: nothing can be changed")
	}
	if n := len(s.Live.Unreadable); n > 0 {
		add("partition", Unavailable, "", "no live replica for %s: that data is unavailable", counted(n, "partition"))
	}
	if n := len(s.Live.Minority) - len(s.Live.Unreadable); n > 0 {
		add("partition", Unavailable, "", "no live majority for %s: quorum requests fail there", counted(n, "partition"))
	}
	if s.Live.Short > 0 {
		add("partition", Degraded, "", "a replica is missing for %s", counted(s.Live.Short, "partition"))
	}
	if c := s.Transfers.Change; s.Live.Filling > 0 && c != nil && c.TotalBytes > 0 { // empty replicas are added in a moment
		add("transfer", Degraded, "", "replicas are still being added to %s", counted(s.Live.Filling, "partition"))
	}
	return causes
}

// nodeCauses derives causes from the reports of live nodes, and from missing reports.
func (s *StatusView) nodeCauses() (causes []Cause) {
	add := func(kind, node, format string, args ...any) {
		causes = append(causes, Cause{kind, Degraded, node, fmt.Sprintf(format, args...)})
	}
	type group struct{ node, service, state string }
	var groups []group
	partitions := make(map[group]int)
	for _, x := range s.Slots {
		g := group{x.Node, x.Service, "still catching up"}
		switch {
		case x.State == "lost" || x.Reason != "":
			g.state = "cannot be read there"
		case x.Added:
			continue
		case x.State == "waiting":
			g.state = "still waiting for hints"
		}
		if partitions[g] == 0 {
			groups = append(groups, g)
		}
		partitions[g] += len(x.Partitions)
	}
	for _, g := range groups {
		add("vnode", g.node, "%s of service %s on %s %s", counted(partitions[g], "partition"), g.service, g.node, g.state)
	}
	for _, h := range s.Hints {
		if h.Records > 0 && s.up(h.For) {
			add("transfer", h.For, "hints are still on their way to %s", h.For)
		}
	}
	for _, c := range s.Checks {
		if !slices.Contains([]string{"leader", "member", "peers", "slots", "lead"}, c.Name) { // these have causes of their own
			add("check", c.Node, "check %s of %s fails", c.Name, c.Node)
		}
	}
	for _, name := range s.Silent {
		add("member", name, "%s did not report its state", name)
	}
	return causes
}

// NeededView is a node whose stop would end a majority. Draining nodes count as stopped.
type NeededView struct {
	Node       string   `json:"node"`
	Partitions int      `json:"partitions"`         // whose replicas would have no majority
	Services   []string `json:"services,omitempty"` // of those replicas
	Voter      bool     `json:"voter,omitempty"`    // raft's voters would have none
}

// Warning says what a stop of the node would do.
func (v *NeededView) Warning() string {
	var ends []string
	if v.Partitions > 0 {
		ends = append(ends, fmt.Sprintf("of %s of %s, whose requests would fail", counted(v.Partitions, "partition"), strings.Join(v.Services, ", ")))
	}
	if v.Voter {
		ends = append(ends, "of raft's voters, so the ring could not change")
	}
	return fmt.Sprintf("stopping %s would end the majority %s", v.Node, strings.Join(ends, ", and that "))
}

// CutView is a link that works in one direction only.
type CutView struct {
	From string `json:"from"` // the node that cannot connect
	To   string `json:"to"`   // the node that it cannot connect to, and that does connect to it
}

// LeaderView sums up the exact partitions that one node leads. Each service counts separately.
type LeaderView struct {
	Node       string `json:"node"`
	Partitions int    `json:"partitions"`  // that it leads
	Leased     int    `json:"leased"`      // those with a lease; idle ones have none
	FailedOver int    `json:"failed_over"` // those that it leads in place of their preferred leader
	Term       uint64 `json:"term"`        // the highest of their terms
	Elections  int64  `json:"elections"`   // won since its start
	HandOvers  int64  `json:"hand_overs"`  // begun since its start
}

// ConsensusView is the state of one replica of an exact partition.
type ConsensusView struct {
	Role    string `json:"role"` // leader, follower, restoring (it needs a snapshot) or recovering (it has lost its log)
	Term    uint64 `json:"term"`
	Last    uint64 `json:"last"`     // index of the newest entry in its log
	Commit  uint64 `json:"commit"`   // of the newest that it knows to be committed
	Applied uint64 `json:"applied"`  // of the newest that its records hold
	LeaseMS int64  `json:"lease_ms"` // what is left of a leader's lease; 0 while it is idle
}

package view

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node/leaderzones"
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/internal/services/statebucket"
	"github.com/ringcore/ringcore/internal/services/tally"
	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
)

// nodeStatus is the reply to OpStatus: a node's report of its own health.
type nodeStatus struct {
	host.Condition
	archiveReport
	Checks   []admin.Check   `json:"checks,omitempty"`   // those that fail
	Findings []admin.Finding `json:"findings,omitempty"` // its own warnings; absent before release 7
	Warnings []string        `json:"warnings,omitempty"` // their texts, for older nodes

	Raised  []host.Warning              `json:"raised,omitempty"`        // by vnodes
	Buckets map[string]*statebucket.Use `json:"state_buckets,omitempty"` // by service

	Traffic []admin.BucketTraffic `json:"traffic,omitempty"`
	Parked  map[string]int64      `json:"parked,omitempty"` // calls, by service
	Leads   admin.LeaderView      `json:"leads,omitzero"`

	Overdue       map[string]time.Duration `json:"overdue,omitempty"` // timers, by service
	PausedAtStart []string                 `json:"paused_at_start,omitempty"`
	Handlers      []contain.Trouble        `json:"handlers,omitempty"`
	Overloaded    []contain.Trouble        `json:"overloaded,omitempty"` // not in Handlers, where older nodes would say that they hang
	Shares        []contain.Share          `json:"shares,omitempty"`     // of the places of limited tasks
	Tasks         int                      `json:"tasks,omitempty"`      // that run
	Work          tally.Report             `json:"work,omitzero"`
	Remote        remoteReport             `json:"remote,omitzero"`
	Schedules     declaredSchedules        `json:"schedules,omitempty"`

	Fork *admin.ForkView `json:"fork,omitempty"`

	DiskPressed bool `json:"disk_pressed,omitempty"`

	Clock *clockReport `json:"clock,omitempty"`

	OnlyFrom []ring.NodeID `json:"only_from,omitempty"` // as dataplane.Liveness.OneWay
	OnlyTo   []ring.NodeID `json:"only_to,omitempty"`
}

func (v *View) ownStatus(c *Cluster) nodeStatus {
	window, _ := c.traffic.read(c.Router)
	s := nodeStatus{Condition: c.Vnodes.Condition(), Traffic: window.buckets(), Leads: c.ownLeads(c.Vnodes.Groups())}
	s.Parked, s.Overdue = ownDeferred(c.Vnodes)
	s.PausedAtStart = c.PausedAtStart()
	s.Raised = append(c.Vnodes.Warnings(), c.permitWarnings()...)
	s.Buckets = c.Vnodes.StateBucketUses()
	s.archiveReport = c.ownArchive()
	s.Handlers = c.Handlers.Troubles()
	s.Shares = c.Handlers.Shares()
	s.Overloaded = c.Vnodes.Overloaded()
	s.Work = c.Tally.Report()
	s.Remote = c.ownRemote()
	s.Schedules = c.ownSchedules()
	s.Tasks = c.Tries.Running()
	s.OnlyFrom, s.OnlyTo = c.Live.OneWay()
	s.Clock = ownClock(c.Clocks)
	s.Fork = c.ownFork()
	s.DiskPressed = c.Vnodes.Valve().Pressed()
	if c.TLS != nil {
		s.warn("tls", c.TLS().Warnings()...)
		s.warn("users", c.userWarnings()...)
	}
	s.warn("index", c.IndexWarnings(c.Meta.State())...)
	s.warn("http", c.HTTP().Warnings()...)
	s.warn("link", c.linkWarnings()...)
	if warning := c.ForeignWarning(); warning != "" {
		s.warn("foreign_cluster", warning)
	}
	_, checks := v.Ready()
	for _, check := range append(checks, c.roomCheck()) {
		if !check.OK {
			s.Checks = append(s.Checks, check)
		}
	}
	return s.withTexts()
}

// Status combines the committed metadata, liveness, and the reports of all live nodes.
func (v *View) Status(ctx context.Context) (admin.StatusView, error) {
	c, err := v.node.Cluster()
	if err != nil {
		return admin.StatusView{}, err
	}
	st := c.Meta.State()
	s := admin.StatusView{ClusterID: st.ClusterID, Epoch: uint64(st.Epoch), Partitions: st.Ring.Q(), Replicas: st.Ring.N, Node: v.name}
	s.Findings = []admin.Finding{} // Assess completes them
	for i := range st.Plan {
		s.Staged = append(s.Staged, st.Plan[i].Words(c.Name))
	}
	addLeaderZones(&s, st)
	var nodes map[ring.NodeID]nodeStatus
	var asking sync.WaitGroup // concurrent, since both calls may wait a second for silent nodes
	asking.Go(func() { nodes = askOthers[nodeStatus](ctx, c, wire.OpStatus) })
	s.Transfers = c.transfers(ctx)
	asking.Wait()
	nodes[c.Self.ID] = v.ownStatus(c)
	all := census{self: c.Self.ID, state: st, services: c.Known().Services(), up: c.Live.Up, reports: nodes}
	if s.Members, err = v.Members(ctx); err != nil {
		return admin.StatusView{}, err
	}
	waits := st.Waits(c.Live.Up)
	for _, w := range waits {
		s.Waiting = append(s.Waiting, admin.WaitView{For: c.Name(w.Node), Partitions: len(w.Partitions)})
	}
	s.Live = all.availability(waits)
	all.addDeferred(&s)
	remote := sumRemote(nodes)
	s.Workers = remote.workerCounts(c.Vnodes.RemoteTasks()...)
	s.Warn(byText(
		warningsOf("leader_zones", wholeCluster, leaderzones.Warnings(st, nil, s.LeaderZones)),
		serviceWarnings(nodes),
		parkedWarnings(nodes),
		pauseWarnings(s.Paused),
		workWarnings(nodes, s.Paused),
		remote.warnings(s.Paused, c.Capability(work.Capability) > 0),
		remote.hungWarnings(),
		scheduleWatcher{c.Router.Query}.warnings(ctx, nodes),
		warningsOf("tombstones", wholeCluster, c.collection().warnings()),
		all.nodeWarnings(),
	)...)
	all.addNodes(&s)
	all.addPressure(&s)
	all.addHandlers(&s)
	all.addFailedLeads(&s)
	addFinishing(&s, nodes)
	all.addClock(&s, c.Clocks)
	s.Idle = c.idlePartitions(&s)
	s.Cuts = all.oneWayLinks()
	s.Needed = all.needed()
	if st.Settled() && len(st.Ring.Assignments[0].Replicas) == 2 {
		s.Warn(warningOf("replicas", wholeCluster, pairWarning))
	}
	s.Outgrown = outgrown(st)
	if st.ResizeCancelled != "" {
		s.Warn(warningOf("resize", wholeCluster, fmt.Sprintf("the last resize was cancelled: %s; ringcore cluster set partitions %d --commit dismisses this", st.ResizeCancelled, st.Ring.Q())))
	}
	s.Services = c.incompleteServices()
	s.Failing = failingBuckets(nodes)
	if standby := c.Role(); standby.Role != admin.IsPrimary || standby.Archive != nil || standby.Rehearsal {
		s.Standby = &standby
	}
	addArchive(&s, nodes)
	s.Raft = admin.RaftView{VotersWanted: st.VotersWanted(), Fork: newestFork(nodes)}
	if !slices.ContainsFunc(s.Members, func(m admin.MemberView) bool { return m.Leader }) {
		s.DataDir, _ = filepath.Abs(c.Dir) // on an error the advice has a placeholder
	}
	s.Assess()
	return s, nil
}

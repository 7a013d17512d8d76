package view

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/internal/services/statebucket"
	"github.com/ringcore/ringcore/internal/services/tally"
	"github.com/ringcore/ringcore/metadata"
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
	Tasks         int                      `json:"tasks,omitempty"` // that run
	Work          tally.Report             `json:"work,omitzero"`
	Schedules     declaredSchedules        `json:"schedules,omitempty"`

	DiskPressed bool `json:"disk_pressed,omitempty"`

	Clock *clockReport `json:"clock,omitempty"`

	OnlyFrom []ring.NodeID `json:"only_from,omitempty"` // as dataplane.Liveness.OneWay
	OnlyTo   []ring.NodeID `json:"only_to,omitempty"`
}

func (v *View) ownStatus(c *Cluster) nodeStatus {
	window, _ := c.traffic.read(c.Router)
	s := nodeStatus{Condition: c.Vnodes.Condition(), Traffic: window.buckets(), Leads: c.ownLeads(c.Vnodes.Groups())}
	s.Parked, s.Overdue = c.ownDeferred()
	s.PausedAtStart = c.PausedAtStart()
	s.Raised = c.Vnodes.Warnings()
	s.Buckets = c.Vnodes.StateBucketUses()
	s.archiveReport = c.ownArchive()
	s.Handlers = c.Handlers.Troubles()
	s.Work = c.Tally.Report()
	s.Schedules = c.ownSchedules()
	s.Tasks = c.Tries.Running()
	s.OnlyFrom, s.OnlyTo = c.Live.OneWay()
	s.Clock = c.ownClock()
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
	for _, check := range checks {
		if !check.OK {
			s.Checks = append(s.Checks, check)
		}
	}
	return s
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
	if s.Members, err = v.Members(ctx); err != nil {
		return admin.StatusView{}, err
	}
	waits := st.Waits(c.Live.Up)
	for _, w := range waits {
		s.Waiting = append(s.Waiting, admin.WaitView{For: c.Name(w.Node), Partitions: len(w.Partitions)})
	}
	s.Warn(serviceWarnings(nodes)...)
	s.Live = c.availability(st, waits, c.unreadable(st, nodes), c.unserved(st, nodes))
	s.Warn(parkedWarnings(nodes)...)
	c.addDeferred(&s, nodes)
	s.Warn(workWarnings(nodes, s.Paused)...)
	s.Warn(c.scheduleWarnings(ctx, nodes)...)
	s.Warn(warningsOf("tombstones", wholeCluster, c.tombstoneWarnings())...)
	c.addNodes(&s, nodes)
	c.addPressure(&s, nodes)
	c.addHandlers(&s, nodes)
	addFinishing(&s, nodes)
	c.addClock(&s, nodes)
	s.Idle = c.idlePartitions(&s)
	s.Cuts = c.oneWayLinks(nodes)
	s.Needed = c.needed(st, nodes)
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
	if !slices.ContainsFunc(s.Members, func(m admin.MemberView) bool { return m.Leader }) {
		s.DataDir, _ = filepath.Abs(c.Dir) // on an error the advice has a placeholder
	}
	s.Assess()
	return s, nil
}

// replica is a node's copy of a partition.
type replica struct {
	node      ring.NodeID
	partition ring.Partition
}

// unreadable are the replicas that answer no reads of a fully replicated service, though their node is up.
func (c *Cluster) unreadable(st *metadata.State, nodes map[ring.NodeID]nodeStatus) map[replica]bool {
	all := make(map[replica]bool)
	replicas := c.replicas()
	for id, status := range nodes {
		for _, x := range status.Slots {
			if x.Added || x.State == host.Behind || cmp.Or(replicas[x.Service], st.Ring.N) < st.Ring.N {
				continue
			}
			for _, p := range x.Partitions {
				all[replica{id, p}] = true
			}
		}
	}
	return all
}

// availability counts the partitions that lack live replicas.
func (c *Cluster) availability(st *metadata.State, waits []metadata.Wait, unreadable map[replica]bool, unserved map[ring.Partition]bool) admin.LiveView {
	stay := 0
	for i := range st.Members {
		if st.Members[i].Stays() {
			stay++
		}
	}
	stuck := make(map[ring.Partition]bool)
	for _, w := range waits {
		for _, p := range w.Partitions {
			stuck[p] = true
		}
	}
	due := st.Planned != st.Roster // a new target is about to be computed
	var all admin.LiveView
	for i := range st.Ring.Assignments {
		p := ring.Partition(i)
		a := admin.Alive{Wanted: min(st.Wanted(), stay), List: len(st.Ring.Assignments[i].Replicas), Moving: (due || st.Moves(p)) && !stuck[p]}
		for _, x := range st.Ring.Assignments[i].Replicas {
			up := c.Live.Up(x.Node)
			if up {
				a.Up++
			}
			if !x.CatchingUp {
				a.Readable++
				if up && !unreadable[replica{x.Node, p}] {
					a.Live++
				}
			}
		}
		all.Count(i, a)
		if unserved[p] && !slices.Contains(all.Minority, i) {
			all.Minority = append(all.Minority, i)
		}
		if all.Short > len(all.ShortPartitions) {
			all.ShortPartitions = append(all.ShortPartitions, i)
		}
		if a.Moving && a.Readable < a.Wanted && a.Live <= ring.Majority(a.Readable) {
			all.Filling++
		}
	}
	return all
}

// addNodes adds the nodes' reports to s, replacing IDs with names.
func (c *Cluster) addNodes(s *admin.StatusView, nodes map[ring.NodeID]nodeStatus) {
	hints := make(map[ring.NodeID]*admin.HintsView)
	names := c.namer() // vnodes know ids only
	for _, node := range slices.Sorted(maps.Keys(nodes)) {
		name := c.Name(node)
		status := nodes[node]
		if l := status.Leads; l.Elections > 0 {
			l.Node = name
			s.Leaders = append(s.Leaders, l)
		}
		for _, h := range status.Hints {
			x := hints[h.For]
			if x == nil {
				x = &admin.HintsView{For: c.Name(h.For)}
				hints[h.For] = x
			}
			x.Holders = append(x.Holders, name)
			x.Slots += h.Slots
			x.Records += h.Records
		}
		for _, x := range status.Slots {
			sv := admin.SlotsView{Node: name, Service: x.Service, State: x.State, Reason: names.Replace(x.Reason), Added: x.Added}
			for _, p := range x.Partitions {
				sv.Partitions = append(sv.Partitions, int(p))
			}
			s.Slots = append(s.Slots, sv)
		}
		s.Warn(status.findings(name)...)
		for _, check := range status.Checks {
			s.Checks = append(s.Checks, admin.NodeCheck{Node: name, Check: check})
		}
	}
	for _, x := range hints {
		slices.Sort(x.Holders)
		s.Hints = append(s.Hints, *x)
	}
	slices.SortFunc(s.Leaders, func(a, b admin.LeaderView) int { return cmp.Compare(a.Node, b.Node) })
	slices.SortFunc(s.Hints, func(a, b admin.HintsView) int { return cmp.Compare(a.For, b.For) })
	slices.SortStableFunc(s.Slots, func(a, b admin.SlotsView) int { return cmp.Compare(a.Node, b.Node) })
	slices.SortStableFunc(s.Checks, func(a, b admin.NodeCheck) int { return cmp.Compare(a.Node, b.Node) })
	s.Silent = unanswered(c, nodes)
	slices.Sort(s.Warnings)
}

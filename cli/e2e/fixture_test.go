package e2e

import (
	"fmt"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/testkit/fakenode"
)

var fakeNames = []string{"n1", "n2", "n3"}

// threeMembers is the cluster that the scripts in testdata see.
func threeMembers() fakenode.State {
	begun := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	ended := begun.Add(1500 * time.Millisecond)
	s := fakenode.State{Members: fakeMembers(false), Status: fakeStatus(false), StagedPlan: fakePlan(), Load: risingLoad, Vnodes: risingVnodes}
	s.Ring = admin.RingView{ClusterID: "c1", Epoch: 9, Partitions: 64, Replicas: 3}
	for p := range 64 {
		s.Ring.Owners = append(s.Ring.Owners, []string{fakeNames[p%3], fakeNames[(p+1)%3], fakeNames[(p+2)%3]})
		s.Ring.Gens = append(s.Ring.Gens, 1)
	}
	s.Transfers = admin.TransfersView{Waiting: 2, Active: []admin.TransferView{{
		Session: "s1", Kind: "move", Service: "kv", Partition: 5, Slot: 1, From: "n1", To: "n3", Phase: "fold",
		Records: 1000, Bytes: 2_500_000, Percent: 12.5, BytesPerS: 50_000, ETAS: 350,
	}}, Ended: []admin.EndedView{{
		Session: "s0", Kind: "move", Partition: 4, From: "n1", To: "n3", Outcome: "aborted", Reason: "a node that it needs is down",
		Started: begun, Ended: begun.Add(12 * time.Second), Seconds: 12,
	}}, Limits: admin.LimitsView{Limits: admin.Limits{In: 16, Out: 16, Pair: 8, BytesIn: -1, BytesOut: -1}}}
	s.Preflist = []admin.PreflistEntry{
		{Partition: 3, Index: "1", Slot: 0, Node: "n1", Role: admin.RolePrimary},
		{Partition: 3, Index: "1", Slot: 1, Node: "n2", Role: admin.RolePrimary},
		{Partition: 3, Index: "1", Slot: 2, Node: "n1", Role: admin.RoleFallback, For: "n3"},
	}
	s.Repairs = admin.RepairsView{Repairs: []admin.RepairView{
		{ID: "r2", Node: "n1", Partitions: 1, Done: 1, Failed: 1, Started: begun, Ended: &ended, Errors: []string{"partition 8: it is moving"}},
		{ID: "r1", Node: "n1", Partitions: 40, Done: 40, Started: begun, Ended: &ended, Compared: 5000, Sent: 10, Received: 20, Unreached: []string{"n3"}},
		{ID: "r1", Node: "n2", Partitions: 24, Done: 24, Started: begun, Ended: &ended, Compared: 3000},
	}}
	s.Capabilities = []admin.CapabilityView{
		{Name: "kv.objects", InUse: 1, Common: 1, Lasting: true, Members: map[string]int{"n1": 2, "n2": 1, "n3": 2}, HeldBackBy: []string{"n2"}},
		{Name: "metadata", InUse: 2, Common: 2, Lasting: true, Members: map[string]int{"n1": 2, "n2": 2, "n3": 2}},
	}
	s.Services = []admin.ServiceView{
		{Name: "counter", Replicas: 3, Waiting: []string{"n2"}, Nodes: []string{"n1", "n2"}, Missing: []string{"n3"}},
		{Name: "kv", Replicas: 3, Follows: true, Nodes: []string{"n1", "n2", "n3"}},
		{Name: "old", Removed: true, Waiting: []string{"n3"}},
	}
	s.Started = map[string]admin.RepairStarted{
		"":   {ID: "r1", Partitions: 64, Nodes: []string{"n1", "n2"}},
		"n3": {ID: "r2", Partitions: 1, Nodes: []string{"n1"}, Skipped: []int{7}},
	}
	return s
}

func fakeMembers(down bool) []admin.MemberView {
	var members []admin.MemberView
	for i, name := range fakeNames {
		members = append(members, admin.MemberView{
			Name: name, ID: fmt.Sprintf("%016x", i+1), Status: "valid", Up: name != "n3" || !down, Addr: fmt.Sprintf("127.0.0.1:74%d0", i),
			HTTP: fmt.Sprintf("127.0.0.1:74%d2", i), Weight: 1, Owned: 21, Slots: 64, PendingOwned: 21, PendingSlots: 64, Voter: true, Leader: i == 0,
		})
	}
	return members
}

// fakeStatus shows all that there is to show while n3 is down.
func fakeStatus(down bool) (s admin.StatusView) {
	if !down {
		s.Slots = []admin.SlotsView{{Node: "n2", Service: "kv", State: "catching up", Partitions: []int{3, 4, 5, 9}, Added: true}}
		return s
	}
	s.Waiting = []admin.WaitView{{For: "n3", Partitions: 2}}
	s.Hints = []admin.HintsView{{For: "n3", Holders: []string{"n1", "n2"}, Slots: 20, Records: 1234}}
	s.Live = admin.LiveView{Short: 64, Minority: []int{1, 2, 3, 7}, Unreadable: []int{7}}
	s.Slots = []admin.SlotsView{{Node: "n2", Service: "counter", State: "waiting", Reason: "n3 may hold hints for it", Partitions: []int{3}}}
	s.Checks = []admin.NodeCheck{{Node: "n1", Check: admin.Check{Name: "disk", Detail: "1 of 10 MiB free"}}}
	s.Silent, s.Staged = []string{"n2"}, []string{"join n4"}
	return s
}

func fakePlan() admin.PlanView {
	records, bytes := int64(1200), int64(2_500_000)
	side := admin.PlanSide{Status: "valid", Weight: 1, Owned: 21, Slots: 64, Share: 33.3}
	more := admin.PlanSide{Status: "valid", Weight: 1, Owned: 32, Slots: 64, Share: 50}
	gone := admin.PlanSide{Status: "left", Weight: 1}
	return admin.PlanView{
		Warnings: []string{"replicas of 64 partitions are on fewer than 3 nodes"},
		Members: []admin.PlanMember{
			{Name: "n1", Up: true, Now: side, Then: more}, {Name: "n2", Up: true, Now: side, Then: more}, {Name: "n3", Now: side, Then: gone},
		},
		Transfers: []admin.PlannedTransfer{
			{Kind: "move", From: "n3", To: "n1", Partitions: 11, Records: &records, Bytes: &bytes}, {Kind: "drop", From: "n3", Partitions: 64},
		},
	}
}

// risingLoad is that of a second after the look before: 100 commands on n1, 50 queries on n2, and
// nothing of n3.
func risingLoad(looks int) admin.LoadView {
	n := uint64(looks)
	commands := admin.RequestsView{Count: 100 * n, Failed: 2 * n, Buckets: []uint64{0, 0, 90 * n, 10 * n}}
	queries := admin.RequestsView{Count: 50 * n, Buckets: []uint64{50 * n}}
	return admin.LoadView{
		At: time.Date(2026, 1, 2, 3, 4, 5+looks, 0, time.UTC), BucketUS: []float64{100, 200, 400, 800}, Silent: []string{"n3"},
		Nodes: []admin.NodeLoad{
			{Node: "n1", Commands: commands, Queue: 7, Deepest: 3, Busy: 1, Records: 1000, Bytes: 2_500_000, DiskFree: 5e9, DiskTotal: 9e9, CPUSeconds: 0.25 * float64(n), Memory: 64e6},
			{Node: "n2", Queries: queries, Records: 2000, Bytes: 5_000_000},
		},
	}
}

func risingVnodes(looks int) admin.VnodesView {
	records := int64(12)
	return admin.VnodesView{Vnodes: []admin.VnodeView{
		{Node: "n1", Service: "kv", Partition: 3, State: "serving", Requests: uint64(looks), Records: &records, Bytes: &records},
		{Node: "n2", Service: "kv", Partition: 4, Slot: -1, For: "n3", State: "serving", Requests: 1000 * uint64(looks), LatencyUS: 1500, Busy: true},
	}}
}

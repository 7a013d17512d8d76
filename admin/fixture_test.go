package admin_test

import (
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/testkit/fakenode"
)

// newNode returns a node of the cluster that testdata/golden shows: two members, of which n2 is down.
func newNode() *fakenode.Node {
	begun := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	ended := begun.Add(2 * time.Second)
	s := fakenode.State{Keys: []string{"a", "b", "c"}, Load: fixedLoad, Vnodes: fixedVnodes}
	s.Ring = admin.RingView{
		ClusterID: "5f6e", Epoch: 12, Partitions: 8, Replicas: 2,
		Owners: [][]string{{"n1", "n2"}, {"n2", "n1"}, {"n1", "n2"}, {"n2", "n1"}, {"n1", "n2"}, {"n2", "n1"}, {"n1", "n2"}, {"n2", "n1"}},
		Gens:   []uint64{1, 2, 1, 2, 1, 2, 1, 2},
	}
	s.Members = []admin.MemberView{
		{
			Name: "n1", ID: "00000000000000a1", Status: "valid", Up: true, Addr: "127.0.0.1:7400", HTTP: "127.0.0.1:7402",
			RESP: "127.0.0.1:7403", Zone: "z", Weight: 1, Owned: 4, Slots: 8, PendingOwned: 4, PendingSlots: 8, Voter: true, Leader: true,
			Version: "0.1.0", Capabilities: []string{"metadata=1-2"},
		},
		{Name: "n2", ID: "00000000000000a2", Status: "leaving", Addr: "127.0.0.1:7410", HTTP: "127.0.0.1:7412", Weight: 1, Owned: 4, Slots: 8, Capabilities: []string{}},
	}
	s.Transfers = admin.TransfersView{Waiting: 3, Active: []admin.TransferView{{
		Session: "18446744073709551615", Kind: "move", Service: "kv", Partition: 5, Slot: 1, From: "n1", To: "n2", Phase: "fold",
		Records: 1000, Bytes: 250_000, Percent: 12.5, BytesPerS: 50_000, ETAS: 35,
	}}, Ended: []admin.EndedView{{
		Session: "5ac3", Kind: "move", Partition: 4, Slot: 0, From: "n1", To: "n2", Outcome: "aborted", Reason: "a node that it needs is down",
		Started: time.Unix(1_700_000_000, 0).UTC(), Ended: time.Unix(1_700_000_012, 0).UTC(), Seconds: 12,
	}}, Limits: admin.LimitsView{
		Limits: admin.Limits{In: 16, Out: 16, Pair: 8, BytesIn: -1, BytesOut: -1}, Nodes: map[string]admin.Limits{"n2": {BytesOut: 1 << 20}},
	}}
	s.Preflist = []admin.PreflistEntry{
		{Partition: 3, Index: "548063113999088594326381812268606132370974703616", Slot: 0, Node: "n1", Role: admin.RolePrimary},
		{Partition: 3, Index: "548063113999088594326381812268606132370974703616", Slot: 1, Node: "n3", Role: admin.RoleFallback, For: "n2"},
	}
	s.Repairs = admin.RepairsView{
		Repairs: []admin.RepairView{
			{ID: "34cd", Node: "n1", Partitions: 40, Done: 3, Started: ended},
			{
				ID: "12ab", Node: "n2", Partitions: 24, Done: 24, Failed: 1, Started: begun, Ended: &ended, Compared: 5000, Sent: 10, Received: 20,
				Unreached: []string{"n3"}, Errors: []string{"partition 12: it is moving"},
			},
		},
		Compared: []admin.ComparedView{{Partition: 0, Node: "n1", At: ended}, {Partition: 1, Node: "n2", At: ended, Floor: &begun}},
	}
	s.Capabilities = []admin.CapabilityView{
		{Name: "kv.objects", InUse: 1, Common: 1, Lasting: true, Members: map[string]int{"n1": 2, "n2": 1}, HeldBackBy: []string{"n2"}},
		{Name: "metadata", InUse: 2, Common: 2, Lasting: true, Members: map[string]int{"n1": 2, "n2": 2}},
	}
	s.Services = []admin.ServiceView{{Name: "counter", Replicas: 3, Waiting: []string{"n2"}}, {Name: "kv", Replicas: 3, Follows: true}}
	s.Metrics = []admin.Metric{
		{Name: "vnodes", Help: "Vnodes open.", Value: 64, Labels: map[string]string{"service": "kv"}},
		{Name: "commands_total", Help: "Commands run.", Counter: true, Value: 7},
	}
	s.Explain = admin.ExplainView{
		Hash: "00ff", Epoch: 12, Partition: 3, Index: "548063113999088594326381812268606132370974703616", Gen: 4,
		Copies: []admin.CopyView{
			{
				Node: "n1", Slot: 0, State: "serving", Found: true, Version: "1a-2b", Written: &begun, By: "n1", Bytes: 6,
				Values: []admin.ValueView{{Bytes: 5, Preview: "hello", Text: true}},
			},
			{Node: "n2", Slot: 1, Error: "it cannot be reached"},
		}, Verdict: "The key exists.",
	}
	s.Started = map[string]admin.RepairStarted{"": {ID: "12ab", Partitions: 64, Nodes: []string{"n1", "n2"}}}
	s.Status.Live = admin.LiveView{Short: 8, Minority: []int{0, 1}}
	s.Status.Waiting = []admin.WaitView{{For: "n2", Partitions: 4}}
	s.Status.Hints = []admin.HintsView{{For: "n2", Holders: []string{"n1"}, Slots: 3, Records: 17}}
	s.Status.Slots = []admin.SlotsView{{Node: "n1", Service: "kv", State: "lost", Reason: "its file is gone", Partitions: []int{5}}}
	s.Status.Checks = []admin.NodeCheck{{Node: "n1", Check: admin.Check{Name: "disk", Detail: "1 of 10 MiB free"}}}
	return fakenode.New(s)
}

func fixedLoad(int) admin.LoadView {
	return admin.LoadView{
		At: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), BucketUS: []float64{1.5, 2}, Silent: []string{"n2"},
		Nodes: []admin.NodeLoad{{
			Node: "n1", Commands: admin.RequestsView{Count: 7, Failed: 1, Seconds: 0.5, Buckets: []uint64{3, 4}}, Open: 5, Unopened: 3, Queue: 2, Deepest: 1,
			Records: 1000, Bytes: 250_000, DiskFree: 1 << 30, DiskTotal: 1 << 34, LogBytes: 4096, TableBytes: 512, CPUSeconds: 12.5, Memory: 1 << 26,
		}},
	}
}

func fixedVnodes(int) admin.VnodesView {
	records, live, bytes := int64(12), int64(11), int64(3456)
	return admin.VnodesView{Silent: []string{"n2"}, Vnodes: []admin.VnodeView{
		{Node: "n1", Service: "kv", Partition: 3, Slot: 0, State: "serving", Queue: 2, Requests: 170, LatencyUS: 250, Records: &records, Live: &live, Bytes: &bytes},
		{Node: "n1", Service: "kv", Partition: 4, Slot: -1, For: "n2", State: "waiting", Reason: "n2 may hold hints", Busy: true},
	}}
}

package view

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

func messages(l eventLog) (all []string) {
	for _, e := range l.Events {
		all = append(all, e.Message)
	}
	return all
}

func TestEventLogsMergeAfterAPartition(t *testing.T) {
	st := metadata.Birth(metadata.Member{ID: "a", Name: "n1", Weight: 1}, 8, 3)
	now := time.Unix(1e9, 0)
	record := func(l eventLog, st *metadata.State, up map[ring.NodeID]bool) eventLog {
		now = now.Add(time.Second)
		return l.merged(l.additions(findChanges(l, st, up, "a"), st.Epoch, "n1", now))
	}
	first := record(eventLog{}, st, nil)
	joined := *st
	joined.Epoch += 3
	joined.Members = append(slices.Clone(st.Members), metadata.Member{ID: "b", Name: "n2", Status: metadata.StatusValid})
	joined.Members[0].Weight = 2
	joined.Ended = []metadata.Ended{
		{Epoch: joined.Epoch - 2, Since: 1000, Until: 2000},
		{Epoch: joined.Epoch - 1, Since: 2000, Until: 3000, Committed: true, Bytes: 1e6},
		{Epoch: joined.Epoch, Since: 2000, Until: 9000, Committed: true, Bytes: 5e5},
	}
	left, right := record(first, &joined, map[ring.NodeID]bool{"b": false}), record(first, &joined, map[ring.NodeID]bool{"a": false})
	if digestOf(left.merged(right)) != digestOf(right.merged(left).merged(first)) {
		t.Error("the order of merging matters")
	}
	healed := record(left.merged(right), &joined, map[ring.NodeID]bool{"a": true, "b": true})
	healed = record(healed, st, nil) // a stale State adds nothing
	want := []string{
		"n1 is the leader", "the weight of n1 was set to 2", "n2 joined", "2 transfers moved 1.5 MB in 8s; 1 aborted",
		"n2 cannot be reached", "n1 cannot be reached", "n1 can be reached again", "n2 can be reached again",
	}
	if got := messages(healed); !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

func TestChangesOfSettingsAreEvents(t *testing.T) {
	st := metadata.Birth(metadata.Member{ID: "a", Name: "n1", Weight: 1}, 8, 3)
	var l eventLog
	for i, change := range []func(){
		func() {},
		func() { st.Limits = &metadata.Limits{In: 1, Out: 2, Pair: 1, BytesIn: 1e6, BytesOut: metadata.NoLimit} },
		func() { st.NodeLimits = map[ring.NodeID]metadata.Limits{"a": {BytesOut: 5000}} },
		func() { st.NodeLimits = nil },
		func() { st.Limits = nil },
		func() { st.GossipKey = bytes.Repeat([]byte{1}, 32) },
		func() { st.Ring.Policy.Services = map[string]ring.Count{"chat": {}} },
		func() { st.Ring.Policy.Services["chat"] = ring.Count{N: 3, Next: 1} },
		func() { st.Ring.Policy.Services, st.Removed = nil, map[string]ring.Epoch{"chat": 1} },
	} {
		change()
		l = l.merged(l.additions(findChanges(l, st, nil, "a"), st.Epoch, "n1", time.Unix(int64(i), 0)))
	}
	want := []string{
		"n1 is the leader",
		"the transfer limits were set to 1 in, 2 out, 1 per pair, 1.0 MB/s in, unlimited out",
		"the transfer limits of n1 were set to 1 in, 2 out, 1 per pair, 1.0 MB/s in, 5.0 kB/s out",
		"n1 has the cluster's transfer limits again", "the transfer limits are the defaults again", "the gossip key was rotated",
		"the replica count of service chat was set to 1", "service chat was removed",
	}
	if got := messages(l); !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

func TestEventLogIsBounded(t *testing.T) {
	var observations []observation
	for i := range admin.EventsKept + 50 {
		observations = append(observations, observation{subject: fmt.Sprint(i), event: info("up", "", "%d", i)})
	}
	var l eventLog
	l = l.merged(l.additions(observations, 1, "n1", time.Now()))
	if len(l.Events) != admin.EventsKept || len(l.Facts) != admin.EventsKept || l.Events[0].Message != "50" {
		t.Errorf("%d events from %q on, %d facts", len(l.Events), l.Events[0].Message, len(l.Facts))
	}
}

func TestHistorySurvivesACrash(t *testing.T) {
	dir, at := t.TempDir(), time.Unix(1e9, 0)
	run := func(samples int) *history {
		h := new(history)
		h.open(dir)
		for range samples {
			at = at.Add(historyStep)
			if err := h.add(admin.Sample{At: at}); err != nil {
				t.Fatal(err)
			}
		}
		return h
	}
	path := run(3 * historyKept).path
	data, err := os.ReadFile(path)
	if lines := bytes.Count(data, []byte("\n")); err != nil || lines > 2*historyKept {
		t.Fatalf("%d lines, %v", lines, err)
	}
	if err := os.WriteFile(path, append(data, `{"at":"20`...), 0o600); err != nil {
		t.Fatal(err)
	}
	run(2)
	if h := run(0); len(h.samples) != historyKept || len(h.since(at.Add(-time.Minute))) != 6 {
		t.Errorf("%d samples, %d in the last minute", len(h.samples), len(h.since(at.Add(-time.Minute))))
	}
}

func TestPercentileOfOneStep(t *testing.T) {
	var before, after counters
	before.latencies[30], after.latencies[30] = 1000, 1000
	after.latencies[12], after.latencies[20] = 98, 2 // 64 to 96 µs, 1024 to 1536 µs
	p50, p99 := percentile(&before, &after, 0.5).Round(time.Microsecond), percentile(&before, &after, 0.99).Round(time.Microsecond)
	if idle := percentile(&after, &after, 0.5); p50.Microseconds() != 80 || p99.Microseconds() != 1280 || idle != 0 {
		t.Errorf("p50 %v, p99 %v, idle %v", p50, p99, idle)
	}
}

package roundtrip

import (
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
)

const ms = time.Millisecond

func TestEstimateMeasuresDistance(t *testing.T) {
	times := func(n int, d time.Duration) []time.Duration { return slices.Repeat([]time.Duration{d}, n) }
	for name, c := range map[string]struct {
		samples []time.Duration
		want    time.Duration
	}{
		"unknown":      {nil, 0},
		"busy":         {append(times(1, ms), times(7, time.Minute)...), ms},
		"longer link":  {append(times(8, ms), times(8, 150*ms)...), 150 * ms},
		"shorter link": {append(times(8, 150*ms), ms), ms},
		"capped":       {times(8, time.Minute), Longest},
	} {
		var e Estimate
		for _, s := range c.samples {
			e.Note(s)
		}
		if e.Get() != c.want {
			t.Errorf("%s: %v, want %v", name, e.Get(), c.want)
		}
	}
}

func TestWaitsHaveFloors(t *testing.T) {
	var table Table
	table.Note("near", 2*ms)
	table.Note("far", 150*ms)
	got := []time.Duration{Of(nil).Wait(400*ms, 4), table.Wait(400*ms, 4), table.WaitFor("near", 400*ms, 4), table.WaitFor("far", 400*ms, 4)}
	table.Forget(func(node ring.NodeID) bool { return node == "far" })
	got = append(got, table.Wait(400*ms, 4))
	if want := []time.Duration{400 * ms, 600 * ms, 400 * ms, 600 * ms, 400 * ms}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

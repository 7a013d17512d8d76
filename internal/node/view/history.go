package view

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/internal/platform/system"
)

const (
	historyStep = 10 * time.Second
	historyKept = int(time.Hour / historyStep)
)

// history keeps the last hour in which this node ran, so the samples before a crash are still there
// after a long outage. Its file has a line of JSON per sample.
type history struct {
	path    string
	appends int // lines that may be appended before the file is rewritten; used by add only

	mu      sync.Mutex
	samples []admin.Sample
}

// open loads the lines that can be read: the history is not worth refusing to start.
func (h *history) open(dir string) {
	h.path = filepath.Join(dir, "history.jsonl")
	data, err := os.ReadFile(h.path)
	if errors.Is(err, os.ErrNotExist) && os.WriteFile(h.path, nil, 0o600) == nil {
		h.appends = historyKept
	}
	for line := range bytes.Lines(data) {
		var s admin.Sample
		if json.Unmarshal(line, &s) == nil {
			h.remember(s)
		}
	}
}

func (h *history) remember(s admin.Sample) {
	h.mu.Lock()
	defer h.mu.Unlock()
	earlier := slices.DeleteFunc(h.samples, func(old admin.Sample) bool { return !old.At.Before(s.At) }) // the clock may go back
	h.samples = lastOf(append(earlier, s), historyKept)
}

func (h *history) since(t time.Time) []admin.Sample {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.DeleteFunc(append([]admin.Sample{}, h.samples...), func(s admin.Sample) bool { return !s.At.After(t) })
}

// add keeps s. It rewrites the file hourly, and after a start or a failure, which may leave half a line.
func (h *history) add(s admin.Sample) (err error) {
	h.remember(s)
	h.appends--
	if h.appends >= 0 {
		err = appendJSON(h.path, s)
	} else {
		h.appends = historyKept
		err = replaceJSON(h.path, h.since(time.Time{})...)
	}
	if err != nil {
		h.appends = 0
	}
	return err
}

// appendJSON adds a line to a file, without a sync.
func appendJSON(path string, line any) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	return errors.Join(json.NewEncoder(f).Encode(line), f.Close())
}

// replaceJSON replaces a file atomically.
func replaceJSON[T any](path string, lines ...T) error {
	path, err := system.Target(path)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(path+".tmp", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	for i := 0; i < len(lines) && err == nil; i++ {
		err = json.NewEncoder(f).Encode(lines[i])
	}
	return system.Install(f, path, err)
}

// keepHistory takes a sample at each multiple of historyStep in cluster time, until ctx ends.
func (c *Cluster) keepHistory(ctx context.Context) {
	before := readCounters(c.Router)
	for {
		now := c.Clocks.Now()
		next := now.Add(historyStep + historyStep/5).Truncate(historyStep) // cluster time slews, so a timer may fire early
		if !system.Sleep(ctx, next.Sub(now)) {
			return
		}
		after := readCounters(c.Router)
		if err := c.history.add(c.Newest().sample(&before, &after)); err != nil {
			c.Log.Debug("history not saved", "err", err)
		}
		before = after
	}
}

// counters are the readings from which samples are made.
type counters struct {
	cpu       float64
	memory    int64
	latencies [dataplane.MeterBuckets]uint64
}

func readCounters(router *dataplane.Router) (now counters) {
	now.cpu, now.memory = usage()
	for _, r := range router.Requests() {
		for i, n := range r.Buckets {
			now.latencies[i] += n
		}
	}
	return now
}

// sample ends a step. It does not count records, which would cost a lookup for each recent write.
func (c *Cluster) sample(before, after *counters) admin.Sample {
	step := trafficWindow{c.traffic.rotate(c.Router)}
	rate := func(n float64) float64 { return math.Round(1000*n/step.seconds()) / 1000 }
	var reads, writes, failed uint64
	for _, b := range step[0].Buckets {
		reads += b.Reads
		writes += b.Writes
		failed += b.Errors
	}
	s := admin.Sample{
		At:        c.Clocks.Now().Round(historyStep).UTC(),
		ReadsPerS: rate(float64(reads)), WritesPerS: rate(float64(writes)), ErrorsPerS: rate(float64(failed)),
		P50US: percentile(before, after, 0.5).Microseconds(), P99US: percentile(before, after, 0.99).Microseconds(),
		CPU: rate(after.cpu - before.cpu), Memory: after.memory,
	}
	s.Queue, _ = c.Router.UnderWay()
	if st, ok := c.Vnodes.Stats(); ok && st.Space.Known {
		s.DiskFree = st.Space.Free
	}
	return s
}

// percentile interpolates the latency below which a share of the requests between two readings ended.
func percentile(before, after *counters, share float64) time.Duration {
	var rank float64
	for i := range after.latencies {
		rank += share * float64(after.latencies[i]-before.latencies[i])
	}
	var low time.Duration
	for i := range after.latencies {
		n := float64(after.latencies[i] - before.latencies[i])
		high := dataplane.BucketLimit(i)
		if n > 0 && rank <= n {
			return low + time.Duration(float64(high-low)*rank/n)
		}
		rank -= n
		low = high
	}
	return 0
}

// History returns the samples after since of one member, or of all.
func (v *View) History(ctx context.Context, node string, since time.Time) (admin.HistoryView, error) {
	c, members, err := SelectMembers(v.node, node)
	if err != nil {
		return admin.HistoryView{}, err
	}
	samples, silent := AskMembers[[]admin.Sample](ctx, v.Report, c, members, Question{What: "history", Since: since})
	view := admin.HistoryView{StepS: int(historyStep.Seconds()), Silent: silent}
	for _, name := range slices.Sorted(maps.Keys(samples)) {
		view.Nodes = append(view.Nodes, admin.NodeHistory{Node: name, Samples: samples[name]})
	}
	return view, nil
}

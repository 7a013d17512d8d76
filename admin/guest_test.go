package admin_test

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"reflect"
	"runtime"
	"strings"
	"testing"

	"github.com/google/pprof/profile"

	"github.com/ringcore/ringcore/admin"
)

func TestImportPublishesNothingOnTheDefaultMux(t *testing.T) {
	paths := []string{"/debug/pprof/heap", "/debug/pprof/cmdline", "/metrics"}
	if runtime.GOOS == "linux" { // see scrape.Process
		paths = append(paths, "/debug/vars")
	}
	for _, path := range paths {
		if _, pattern := http.DefaultServeMux.Handler(httptest.NewRequest("GET", path, nil)); pattern != "" {
			t.Errorf("%s is served", path)
		}
	}
}

func TestProfilesAreServedOnTheNodesPort(t *testing.T) {
	base := serve(t, newNode(), admin.Options{Pprof: true}) + "/debug/pprof/"
	for _, path := range []string{"heap?gc=1", "allocs?seconds=0.001", "profile?seconds=0.001"} {
		if _, err := profile.ParseData([]byte(do(t, "GET", base+path, "").body)); err != nil {
			t.Errorf("%s: %v", path, err)
		}
	}
	symbol := fmt.Sprintf("symbol?%#x", reflect.ValueOf(admin.Handler).Pointer())
	for path, want := range map[string]string{
		"":                    "goroutine?debug=1",
		"goroutine?debug=2":   t.Name(),
		"cmdline":             strings.Join(os.Args, "\x00"),
		"trace?seconds=0.001": " trace\x00",
		"heap?seconds=soon":   "positive number",
		"nothing":             "no such profile",
		symbol:                "admin.Handler",
	} {
		if got := do(t, "GET", base+path, "").body; !strings.Contains(got, want) {
			t.Errorf("%s: no %q in %.200q", path, want, got)
		}
	}
}

// releasedMetrics are those that releases have served on Linux by way of Prometheus' client, with their types.
const releasedMetrics = `go_gc_duration_seconds summary
go_gc_gogc_percent gauge
go_gc_gomemlimit_bytes gauge
go_goroutines gauge
go_info gauge
go_memstats_alloc_bytes gauge
go_memstats_alloc_bytes_total counter
go_memstats_buck_hash_sys_bytes gauge
go_memstats_frees_total counter
go_memstats_gc_sys_bytes gauge
go_memstats_heap_alloc_bytes gauge
go_memstats_heap_idle_bytes gauge
go_memstats_heap_inuse_bytes gauge
go_memstats_heap_objects gauge
go_memstats_heap_released_bytes gauge
go_memstats_heap_sys_bytes gauge
go_memstats_last_gc_time_seconds gauge
go_memstats_mallocs_total counter
go_memstats_mcache_inuse_bytes gauge
go_memstats_mcache_sys_bytes gauge
go_memstats_mspan_inuse_bytes gauge
go_memstats_mspan_sys_bytes gauge
go_memstats_next_gc_bytes gauge
go_memstats_other_sys_bytes gauge
go_memstats_stack_inuse_bytes gauge
go_memstats_stack_sys_bytes gauge
go_memstats_sys_bytes gauge
go_sched_gomaxprocs_threads gauge
go_threads gauge
process_cpu_seconds_total counter
process_max_fds gauge
process_network_receive_bytes_total counter
process_network_transmit_bytes_total counter
process_open_fds gauge
process_resident_memory_bytes gauge
process_start_time_seconds gauge
process_virtual_memory_bytes gauge
process_virtual_memory_max_bytes gauge
`

func TestMetricsOfRuntimeAndProcessKeepTheirNames(t *testing.T) {
	base := serve(t, newNode(), admin.Options{})
	do(t, "GET", base+"/livez", "")
	got := do(t, "GET", base+"/metrics", "").body
	for line := range strings.Lines(releasedMetrics) {
		expected := runtime.GOOS == "linux" || strings.HasPrefix(line, "go_")
		if expected && !strings.Contains(got, "# TYPE "+line) {
			t.Errorf("no %s", line)
		}
	}
	for _, bound := range strings.Fields("0.000256 0.001024 0.004096 0.016384 0.065536 0.262144 1.048576 4.194304 16.777216 +Inf") {
		if !strings.Contains(got, `ringcore_http_request_seconds_bucket{route="GET /livez",le="`+bound+`"}`) {
			t.Errorf("no latency bucket %s", bound)
		}
	}
}

type nodeWithBadMetrics struct{ admin.Node }

func (nodeWithBadMetrics) Metrics() []admin.Metric {
	return []admin.Metric{
		{Name: "x", Value: 1},
		{Name: "x", Value: 2},
		{Name: "x", Counter: true, Labels: map[string]string{"a": "b"}},
		{Name: "x", Labels: map[string]string{"a": "\xff"}},
	}
}

func TestInconsistentMetricsAreLeftOut(t *testing.T) {
	server := httptest.NewServer(admin.Handler(nodeWithBadMetrics{newNode()}, nil, admin.Options{Logger: slog.New(slog.DiscardHandler)}))
	defer server.Close()
	got := do(t, "GET", server.URL+"/metrics", "").body
	if !strings.HasSuffix(got, "# TYPE ringcore_x gauge\nringcore_x 1\n") {
		t.Errorf("got\n%s", got)
	}
}

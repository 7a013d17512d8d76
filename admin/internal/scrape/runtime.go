package scrape

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	dto "github.com/prometheus/client_model/go"
)

// Runtime adds the go_… metrics, under the names that dashboards for Go programs expect.
func (s *Scrape) Runtime() {
	s.Gauge(Series{Name: "go_info", Help: "The version of Go.", Labels: map[string]string{"version": runtime.Version()}}, 1)
	threads, _ := runtime.ThreadCreateProfile(nil)
	s.figure("go_threads", "Threads created.", float64(threads))
	s.figure("go_goroutines", "Goroutines that exist.", float64(runtime.NumGoroutine()))
	s.pauses()

	const (
		memory    = "/memory/classes/"
		objects   = memory + "heap/objects:bytes"
		unused    = memory + "heap/unused:bytes"
		free      = memory + "heap/free:bytes"
		released  = memory + "heap/released:bytes"
		stacks    = memory + "heap/stacks:bytes"
		caches    = memory + "metadata/mcache/inuse:bytes"
		spans     = memory + "metadata/mspan/inuse:bytes"
		tinyCount = "/gc/heap/tiny/allocs:objects"
	)
	s.sum("go_gc_gogc_percent", "GOGC.", "/gc/gogc:percent")
	s.sum("go_gc_gomemlimit_bytes", "GOMEMLIMIT.", "/gc/gomemlimit:bytes")
	s.sum("go_sched_gomaxprocs_threads", "GOMAXPROCS.", "/sched/gomaxprocs:threads")
	s.sum("go_memstats_alloc_bytes", "Bytes of heap objects.", objects)
	s.sum("go_memstats_alloc_bytes_total", "Bytes allocated on the heap.", "/gc/heap/allocs:bytes")
	s.sum("go_memstats_buck_hash_sys_bytes", "Bytes for profiling.", memory+"profiling/buckets:bytes")
	s.sum("go_memstats_frees_total", "Heap objects freed.", "/gc/heap/frees:objects", tinyCount)
	s.sum("go_memstats_gc_sys_bytes", "Bytes for the garbage collector's metadata.", memory+"metadata/other:bytes")
	s.sum("go_memstats_heap_alloc_bytes", "Bytes of heap objects.", objects)
	s.sum("go_memstats_heap_idle_bytes", "Heap bytes in spans without objects.", free, released)
	s.sum("go_memstats_heap_inuse_bytes", "Heap bytes in spans with objects.", objects, unused)
	s.sum("go_memstats_heap_objects", "Heap objects.", "/gc/heap/objects:objects")
	s.sum("go_memstats_heap_released_bytes", "Heap bytes returned to the system.", released)
	s.sum("go_memstats_heap_sys_bytes", "Heap bytes mapped.", objects, unused, free, released)
	s.sum("go_memstats_mallocs_total", "Heap objects allocated.", "/gc/heap/allocs:objects", tinyCount)
	s.sum("go_memstats_mcache_inuse_bytes", "Bytes of mcache structures.", caches)
	s.sum("go_memstats_mcache_sys_bytes", "Bytes mapped for mcache structures.", caches, memory+"metadata/mcache/free:bytes")
	s.sum("go_memstats_mspan_inuse_bytes", "Bytes of mspan structures.", spans)
	s.sum("go_memstats_mspan_sys_bytes", "Bytes mapped for mspan structures.", spans, memory+"metadata/mspan/free:bytes")
	s.sum("go_memstats_next_gc_bytes", "The heap's size at the next collection.", "/gc/heap/goal:bytes")
	s.sum("go_memstats_other_sys_bytes", "Other bytes of the runtime.", memory+"other:bytes")
	s.sum("go_memstats_stack_inuse_bytes", "Bytes of goroutines' stacks.", stacks)
	s.sum("go_memstats_stack_sys_bytes", "Bytes of all stacks.", stacks, memory+"os-stacks:bytes")
	s.sum("go_memstats_sys_bytes", "Bytes that the runtime has mapped.", memory+"total:bytes")
}

// sum adds the sum of some of the runtime's metrics. Unlike ReadMemStats, reading them does not stop the program.
func (s *Scrape) sum(name, help string, parts ...string) {
	samples := make([]metrics.Sample, len(parts))
	for i, part := range parts {
		samples[i].Name = part
	}
	metrics.Read(samples)
	total := 0.0
	for _, sample := range samples {
		if sample.Value.Kind() != metrics.KindUint64 {
			return // this version of Go lacks it
		}
		total += float64(sample.Value.Uint64())
	}
	s.figure(name, help, total)
}

func (s *Scrape) pauses() {
	const quarters = 4
	stats := debug.GCStats{PauseQuantiles: make([]time.Duration, quarters+1)}
	debug.ReadGCStats(&stats)
	summary := &dto.Summary{SampleCount: new(uint64(stats.NumGC)), SampleSum: new(stats.PauseTotal.Seconds())}
	for i, pause := range stats.PauseQuantiles {
		summary.Quantile = append(summary.Quantile, &dto.Quantile{Quantile: new(float64(i) / quarters), Value: new(pause.Seconds())})
	}
	s.add(Series{Name: "go_gc_duration_seconds", Help: "Pauses for garbage collection."}, dto.MetricType_SUMMARY, &dto.Metric{Summary: summary})
	s.figure("go_memstats_last_gc_time_seconds", "Unix time of the last collection.", float64(stats.LastGC.UnixNano())/1e9)
}

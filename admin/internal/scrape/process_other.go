//go:build !linux

package scrape

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
)

// Process adds the process_… metrics. Without /proc only Prometheus' client knows how to read them, so programs for
// these systems do import expvar.
func (s *Scrape) Process() {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	families, err := registry.Gather()
	s.errs = append(s.errs, err)
	for _, f := range families {
		s.add(Series{Name: f.GetName(), Help: f.GetHelp()}, f.GetType(), f.Metric[0])
	}
}

// Package scrape collects the samples of one scrape, and writes them in the format that Prometheus asks for.
//
// It uses Prometheus' data model and encoders, but not its client package. That imports expvar, which publishes the
// command line at /debug/vars on http.DefaultServeMux of every program that has Ringcore in it.
package scrape

import (
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
)

// Scrape is a set of samples. The zero value is empty.
type Scrape struct {
	families map[string]*family
	errs     []error
}

// Source is the HTTP handler of a node.
type Source interface {
	// Collect adds the node's metrics, without those of the runtime and the process.
	Collect(*Scrape)
}

// family holds the samples of one name.
type family struct {
	help    string
	kind    dto.MetricType
	samples map[string]*dto.Metric // by their labels
}

// Series identifies a sample.
type Series struct {
	Name, Help string
	Labels     map[string]string
}

// Gauge adds a value that can fall.
func (s *Scrape) Gauge(of Series, value float64) {
	s.add(of, dto.MetricType_GAUGE, &dto.Metric{Gauge: &dto.Gauge{Value: &value}})
}

// Counter adds a value that only rises.
func (s *Scrape) Counter(of Series, value float64) {
	s.add(of, dto.MetricType_COUNTER, &dto.Metric{Counter: &dto.Counter{Value: &value}})
}

// Histogram adds a distribution. upTo has cumulative counts by upper bound.
func (s *Scrape) Histogram(of Series, count uint64, sum float64, upTo map[float64]uint64) {
	h := &dto.Histogram{SampleCount: &count, SampleSum: &sum}
	for _, bound := range slices.Sorted(maps.Keys(upTo)) {
		h.Bucket = append(h.Bucket, &dto.Bucket{UpperBound: &bound, CumulativeCount: new(upTo[bound])})
	}
	s.add(of, dto.MetricType_HISTOGRAM, &dto.Metric{Histogram: h})
}

// add leaves out a sample for which Prometheus would reject the whole scrape.
func (s *Scrape) add(of Series, kind dto.MetricType, sample *dto.Metric) {
	labels := ""
	for _, name := range slices.Sorted(maps.Keys(of.Labels)) {
		sample.Label = append(sample.Label, &dto.LabelPair{Name: &name, Value: new(of.Labels[name])})
		labels += name + "=" + of.Labels[name] + "\x00"
	}
	if !utf8.ValidString(of.Name + labels) {
		s.errs = append(s.errs, fmt.Errorf("%q %q is not UTF-8", of.Name, of.Labels))
		return
	}
	if s.families == nil {
		s.families = make(map[string]*family)
	}
	f := s.families[of.Name]
	if f == nil {
		f = &family{help: of.Help, kind: kind, samples: make(map[string]*dto.Metric)}
		s.families[of.Name] = f
	}
	if f.kind != kind || f.samples[labels] != nil {
		s.errs = append(s.errs, fmt.Errorf("%q %q repeats a sample, or has another type than its name", of.Name, of.Labels))
		return
	}
	f.samples[labels] = sample
}

// Err names the samples that were left out.
func (s *Scrape) Err() error { return errors.Join(s.errs...) }

// Families returns the samples in the order of their names and labels.
func (s *Scrape) Families() (all []*dto.MetricFamily) {
	for _, name := range slices.Sorted(maps.Keys(s.families)) {
		f := s.families[name]
		sorted := &dto.MetricFamily{Name: &name, Help: &f.help, Type: &f.kind}
		for _, labels := range slices.Sorted(maps.Keys(f.samples)) {
			sorted.Metric = append(sorted.Metric, f.samples[labels])
		}
		all = append(all, sorted)
	}
	return all
}

// ServeHTTP writes the samples.
func (s *Scrape) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	format := expfmt.NegotiateAccept(r.Header, expfmt.DefaultAcceptedFormats()...)
	w.Header().Set("Content-Type", string(format))
	var out io.Writer = w
	if acceptsGzip(r) {
		w.Header().Set("Content-Encoding", "gzip")
		compressed := gzip.NewWriter(w)
		defer func() { _ = compressed.Close() }()
		out = compressed
	}
	encoder := expfmt.NewEncoder(out, format)
	for _, f := range s.Families() {
		if encoder.Encode(f) != nil {
			return // the client has gone
		}
	}
}

func acceptsGzip(r *http.Request) bool {
	encodings := strings.Split(r.Header.Get("Accept-Encoding"), ",")
	return slices.ContainsFunc(encodings, func(e string) bool { return strings.TrimSpace(e) == "gzip" })
}

// figure adds a sample without labels, which is a counter if its name says so.
func (s *Scrape) figure(name, help string, value float64) {
	if strings.HasSuffix(name, "_total") {
		s.Counter(Series{Name: name, Help: help}, value)
	} else {
		s.Gauge(Series{Name: name, Help: help}, value)
	}
}

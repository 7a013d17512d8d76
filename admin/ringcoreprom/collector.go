// Package ringcoreprom reports a node's metrics through a program's Prometheus registry:
//
//	registry.MustRegister(ringcoreprom.Collector(node))
package ringcoreprom

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin/internal/scrape"
	"github.com/ringcore/ringcore/internal/node"
)

// Collector returns a collector of all ringcore_ metrics that n serves at /metrics. It needs no HTTP port. It leaves the
// go_ and process_ metrics to Prometheus' own collectors.
//
// For several nodes in one process, give each a label:
//
//	labelled := prometheus.WrapRegistererWith(prometheus.Labels{"node": n.Info().Name}, registry)
//	labelled.MustRegister(ringcoreprom.Collector(n))
//
// Register each node once, and add no label that its metrics have, such as service, method or role; see
// docs/reference/metrics.md. A registry notices either mistake only when it is scraped, and then reports an error.
//
// A node's metrics come and go, so this is an unchecked collector, which a registry cannot unregister. It collects nothing
// once n is closed, so a node that is opened again can register in its place.
func Collector(n *ringcore.Node) prometheus.Collector {
	if n == nil {
		panic("ringcoreprom.Collector(nil): pass the node that ringcore.Open has returned")
	}
	return collector{node: (*node.Handle)(n).Node()}
}

type collector struct{ node *node.Node }

func (collector) Describe(chan<- *prometheus.Desc) {}

func (c collector) Collect(out chan<- prometheus.Metric) {
	var s scrape.Scrape
	c.node.WithAPI(func(api http.Handler) { api.(scrape.Source).Collect(&s) })
	for _, family := range s.Families() {
		for _, sample := range family.Metric {
			out <- newMetric(family, sample)
		}
	}
}

// metric is a sample as a prometheus.Metric.
type metric struct {
	desc   *prometheus.Desc
	sample *dto.Metric
}

func newMetric(family *dto.MetricFamily, sample *dto.Metric) metric {
	labels := make([]string, len(sample.Label))
	for i, label := range sample.Label {
		labels[i] = label.GetName()
	}
	return metric{desc: prometheus.NewDesc(family.GetName(), family.GetHelp(), labels, nil), sample: sample}
}

func (m metric) Desc() *prometheus.Desc { return m.desc }

func (m metric) Write(out *dto.Metric) error {
	out.Label = append(out.Label, m.sample.Label...) // a copy, since a wrapping registry adds its own
	out.Gauge = m.sample.Gauge
	out.Counter = m.sample.Counter
	out.Histogram = m.sample.Histogram
	return nil
}

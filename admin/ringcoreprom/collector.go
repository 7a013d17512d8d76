// Package ringcoreprom reports a node's metrics through a program's Prometheus registry:
//
//	registry.MustRegister(ringcoreprom.Collector(node))
package ringcoreprom

import (
	"net/http"
	"sync/atomic"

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
// Register each node once. If the registry adds a label that a metric has already, such as service, the metric's own becomes
// exported_service, as it does beside a target label in Prometheus. The supplied alerts and dashboard allow for that.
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
	added := new(addedLabels)
	var labelled []metric
	for _, family := range s.Families() {
		for _, sample := range family.Metric {
			m := metric{family: family, sample: sample, added: added}
			if len(sample.Label) == 0 {
				out <- m
			} else {
				labelled = append(labelled, m)
			}
		}
	}
	for _, m := range labelled {
		out <- m
	}
}

// addedLabels finds out, during one scrape, which labels a wrapping registry adds. A label that occurs twice would fail the
// program's whole scrape, and a registry does not tell its collectors of its labels. But it writes one metric after the other,
// and adds them to the message that Write has filled. So the metrics without labels go first, and the others look at what
// one of those has got.
type addedLabels struct{ witness atomic.Pointer[dto.Metric] }

// avoid returns name, with the prefix exported_ if the registry adds that name.
func (a *addedLabels) avoid(name string) string {
	for _, label := range a.witness.Load().GetLabel() {
		if label.GetName() == name {
			return a.avoid("exported_" + name)
		}
	}
	return name
}

// metric is a sample as a prometheus.Metric.
type metric struct {
	family *dto.MetricFamily
	sample *dto.Metric
	added  *addedLabels
}

func (m metric) Desc() *prometheus.Desc {
	names := make([]string, len(m.sample.Label))
	for i, label := range m.sample.Label {
		names[i] = m.added.avoid(label.GetName())
	}
	return prometheus.NewDesc(m.family.GetName(), m.family.GetHelp(), names, nil)
}

func (m metric) Write(out *dto.Metric) error {
	if len(m.sample.Label) == 0 {
		m.added.witness.CompareAndSwap(nil, out)
	}
	labels := make([]*dto.LabelPair, len(m.sample.Label))
	for i, label := range m.sample.Label {
		labels[i] = &dto.LabelPair{Name: new(m.added.avoid(label.GetName())), Value: label.Value}
	}
	out.Label = labels
	out.Gauge = m.sample.Gauge
	out.Counter = m.sample.Counter
	out.Histogram = m.sample.Histogram
	return nil
}

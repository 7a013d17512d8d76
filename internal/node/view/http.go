package view

import "github.com/ringcore/ringcore/admin"

func (c *Cluster) httpMetrics() (all []admin.Metric) {
	for limit, n := range c.HTTP().Counts() {
		m := counter("http_limit_reached_total", "Times that an HTTP client was refused, delayed or disconnected at a limit.", float64(n))
		m.Labels = map[string]string{"limit": limit}
		all = append(all, m)
	}
	return all
}

package view

import (
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/httpguard"
)

func httpMetrics(guard *httpguard.Guard) (all []admin.Metric) {
	for limit, n := range guard.Counts() {
		m := counter("http_limit_reached_total", "Times that an HTTP client was refused, delayed or disconnected at a limit.", float64(n))
		m.Labels = map[string]string{"limit": limit}
		all = append(all, m)
	}
	return all
}

package host

import (
	"github.com/ringcore/ringcore/internal/services/statebucket"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
)

// stateBuckets makes a Manager a statebucket.Host. It is embedded as a pointer, so that Manager stays comparable.
type stateBuckets = statebucket.Services

func stateBucketsOf(e *env.Env) *stateBuckets {
	all := make(stateBuckets)
	for _, svc := range e.Services {
		if b := svc.Buckets; b != nil {
			all[svc.Name] = statebucket.Service{Usage: &b.Usage, Declared: b.Declared, Placed: svc.PlacedByBucket()}
		}
	}
	return &all
}

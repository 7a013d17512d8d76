package kv

import (
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
)

// WithExact returns s, a result of [Service], with the buckets exact for which exact is true.
func WithExact(s vnodes.Service, exact func(bucket string) bool) vnodes.Service {
	plain := s.New
	s.New = func(p ring.Partition) vnodes.Vnode { return exacter{plain(p).(vnode), exact} }
	return s
}

type exacter struct {
	vnode
	exact func(bucket string) bool
}

// Exact implements vnodes.Exacter.
func (v exacter) Exact(bucket string) bool { return v.exact(bucket) }

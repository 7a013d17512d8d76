package env

import (
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

// containMerges returns the Contain of svc. Such a merge belongs to no vnode, so it is known by its key alone.
func (e *Env) containMerges(svc *service.Service) func(hook string, key []byte, merge func() error) error {
	return func(hook string, key []byte, merge func() error) error {
		call := contain.Call{Ctx: e.Ctx, Kind: contain.Hook, Service: svc.Name, Key: key, Body: []byte(hook)}
		handler := contain.HandlerFunc(func(*contain.Runner) ([]byte, error) { return nil, merge() })

		// The pool needs one of the node's goroutines, and a listing merges on its caller's.
		ended := make(chan error)
		go func() { ended <- e.Handlers.Run(&call, handler).Err }()
		return <-ended
	}
}

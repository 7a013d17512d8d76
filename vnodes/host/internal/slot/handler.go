package slot

import (
	"context"

	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/vnodes"
)

// The user's code runs in the node's contain.Pool, which abandons it if it hangs. From then on it may still use its Tx's
// handle, so the txn is neither read there nor recycled. A watchedHost and a watchedWriter keep it from the rest.

// handlerFunc calls a method of the user's vnode.
type handlerFunc func(user vnodes.Vnode, tx *vnodes.Tx, body []byte) ([]byte, error)

func callCommand(user vnodes.Vnode, tx *vnodes.Tx, cmd []byte) ([]byte, error) {
	cmd, err := takeCaller(tx, cmd)
	if err != nil {
		return nil, err
	}
	reply, err := user.Command(tx, cmd)
	return reply, errorForCaller(tx, err)
}

func callQuery(user vnodes.Vnode, tx *vnodes.Tx, q []byte) ([]byte, error) {
	q, err := takeCaller(tx, q)
	if err != nil {
		return nil, err
	}
	reply, err := user.(vnodes.Querier).Query(tx, q)
	return reply, errorForCaller(tx, err)
}

// handling is a txn as a contain.Handler. What that needs lies in the txn, so that a call allocates nothing.
type handling txn

// handler is the call of the user's code that a txn belongs to.
type handler struct {
	fn      handlerFunc
	user    vnodes.Vnode
	body    []byte
	host    watchedHost
	failure *contain.Failure // nil unless it was not begun, or has not returned
}

// Handle implements contain.Handler.
func (t *handling) Handle(r *contain.Runner) (reply []byte, err error) {
	defer func() {
		if why := recover(); why != nil {
			reply = nil
			err = t.v.env.Panicked(t.v.Service, t.v.ID.Partition, why, contain.LogAttrs(t.handle.Call().Key, t.handler.body)...)
		}
	}()
	h := &t.handler
	if r != nil {
		c := t.handle.Call()
		h.host = watchedHost{host: c.Host, runner: r}
		c.Host = &h.host
	}
	return h.fn(h.user, (*vnodes.Tx)(&t.handle), h.body)
}

// contain calls fn with the Tx that begin has set up. It fills in where call runs, and its context unless that is set.
func (t *txn) contain(call *contain.Call, user vnodes.Vnode, fn handlerFunc) ([]byte, error) {
	t.handler = handler{fn: fn, user: user, body: call.Body}
	call.Bucket = t.handle.Call().Bucket
	call.Key = t.handle.Call().Key
	result := t.v.runHandler(call, (*handling)(t))
	t.handler.failure = result.Failure
	if result.Failure == nil {
		t.handler.host.runner = nil // it goes on to other calls
	}
	return result.Reply, result.Err
}

// trust is contain for code that has declared itself quick. It runs on the calling goroutine, which may be anybody's.
func (t *txn) trust(body []byte, user vnodes.Vnode, fn handlerFunc) ([]byte, error) {
	t.handler.fn = fn
	t.handler.user = user
	t.handler.body = body
	return (*handling)(t).Handle(nil)
}

// runContained is contain for a command.
func (t *commandTx) runContained(call *contain.Call, fn handlerFunc) ([]byte, error) {
	t.handle.Call().Writer = watchedWriter{t}
	reply, err := t.contain(call, t.v.User(), fn)
	t.afterHandler(call.Kind, err)
	return reply, err
}

// runTrusted is trust for a caller's command.
func (t *commandTx) runTrusted(cmd []byte) ([]byte, error) {
	reply, err := t.trust(cmd, t.v.User(), callCommand)
	t.afterHandler(contain.Command, err)
	return reply, err
}

// afterHandler tells the tracer and the witness how the handler has ended.
func (t *commandTx) afterHandler(kind contain.Kind, err error) {
	t.leaveRunTrace(err)
	if t.v.env.Handlers.Witnessed() {
		t.tellWitness(kind)
	}
}

// runner returns what runs t's handler; nil unless that can be abandoned.
func (t *txn) runner() *contain.Runner { return t.handler.host.runner }

// abandoned reports whether the user's code may still be using t's handle.
func (t *txn) abandoned() bool { return t.handler.failure != nil && t.handler.failure.MayRun() }

func (v *Vnode) runHandler(call *contain.Call, h contain.Handler) contain.Result {
	call.Service = v.Service.Name
	call.Partition = uint16(v.ID.Partition)
	if call.Ctx == nil {
		call.Ctx = v.env.Ctx
	}
	return v.env.Handlers.Run(call, h)
}

// callHook runs user's code that has no Tx. key is that of the record that it is about, if any. If the result has a
// Failure, fn may still be running.
func (v *Vnode) callHook(ctx context.Context, name string, key []byte, fn func() error) contain.Result {
	call := contain.Call{Ctx: ctx, Kind: contain.Hook, Key: key, Body: []byte(name)}
	return v.runHandler(&call, contain.HandlerFunc(func(*contain.Runner) ([]byte, error) {
		return v.call(func() ([]byte, error) { return nil, fn() })
	}))
}

package leading

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/batch"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/pinned"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

const strayKeyWarningLasts = 10 * time.Minute

// caller makes the calls of a Leadership. It passes those for other services on as they are.
type caller struct {
	bridge.Caller
	env    *env.Env
	v      *slot.Vnode
	key    string          // Leadership.Key
	tenure context.Context // that of WhileLeading
}

func (l *Part) callerOf(t *tenure) caller {
	return caller{Caller: l.env.Config.Caller, env: l.env, v: t.v, key: l.keys()[t.v.ID.Partition], tenure: t.ctx}
}

var errInternalTooEarly = wire.Errorf(wire.NotSupported,
	"WhileLeading can call an Internal command once all members have the capability %s: finish the upgrade", header.LeaderCapability)

// Command marks only the calls that need it, so that all others also work with members of an older release.
func (c caller) Command(ctx context.Context, service string, call wire.Call) ([]byte, error) {
	if service != c.v.Service.Name {
		return c.Caller.Command(ctx, service, call)
	}
	c.checkKey(&call)
	if c.isForOwnVnode(&call) {
		ctx = pinned.Context{Context: ctx, Tenure: c.tenure}
	}
	if c.isInternal(call.Body) {
		if version := c.env.Config.Capability; version == nil || version(header.LeaderCapability) == 0 {
			return nil, errInternalTooEarly
		}
		call.Body = header.Header{Marks: header.Leader}.Wrap(call.Body)
	}
	return c.Caller.Command(ctx, service, call)
}

// isForOwnVnode reports whether call, or any call of a batch, has the key of Leadership.Key or KeyIn.
func (c caller) isForOwnVnode(call *wire.Call) bool {
	if !batch.Is(call.Body) {
		return c.isOwnKey(call.Bucket, call.Key)
	}
	for calls := batch.Calls(call.Body); len(calls) > 0; {
		key, _, rest, ok := batch.Cut(calls)
		if !ok {
			break
		}
		if c.isOwnKey(call.Bucket, key) {
			return true
		}
		calls = rest
	}
	return false
}

func (c caller) isOwnKey(bucket string, key []byte) bool {
	if bucket == "" {
		return string(key) == c.key
	}
	return bridge.IsKeyIn(c.env.Rings.Ring(), c.v.ID.Partition, bucket, key)
}

func (c caller) Query(ctx context.Context, service string, call wire.Call) ([]byte, error) {
	if service == c.v.Service.Name {
		c.checkKey(&call)
	}
	return c.Caller.Query(ctx, service, call)
}

// isInternal reports whether body calls an Internal command. All calls of a batch have the same method.
func (c caller) isInternal(body []byte) bool {
	if batch.Is(body) {
		_, body, _, _ = batch.Cut(batch.Calls(body))
	}
	method, _, _ := header.Method(body)
	return slices.Contains(c.v.Service.InternalCommands, string(method))
}

// checkKey warns if a bucket sends Leadership.Key to another partition. The call goes on, since a program may have stored
// something there.
func (c caller) checkKey(call *wire.Call) {
	if call.Bucket == "" || string(call.Key) != c.key {
		return
	}
	own, reached := c.v.ID.Partition, c.env.Rings.Ring().Locate(call.Bucket, call.Key)
	if reached == own {
		return
	}
	c.env.Warnings.Raise(c.v.Service.Name, nil, vnodes.Warning{
		Kind: "key_of_other_partition", Subject: call.Bucket, Lasts: strayKeyWarningLasts,
		Text: fmt.Sprintf("WhileLeading of partition %d has called lead.Key() in the bucket %q, where that key belongs to partition %d: "+
			"to reach its own vnode, use lead.KeyIn(%[2]q)", own, call.Bucket, reached),
	})
}

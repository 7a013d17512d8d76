package kv

import (
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/internal/engine"
)

// Most commands of a pipeline are GETs and SETs. They go to the router together, without a goroutine,
// context or timer of their own.

var getQuery = codec.AppendQuery(nil, codec.QueryGet)

// isGet reports whether the call is a valid GET.
func (c *respCall) isGet() bool {
	return c.cmd != nil && c.denied == nil && c.cmd.name == "get" && c.cmd.takes(len(c.args)) && c.hasValidKey()
}

// isSet reports whether the call only stores a valid value, whatever the key holds. It notes the value
// in the call.
func (c *respCall) isSet() (ok bool) {
	if c.cmd == nil || c.denied != nil || !c.cmd.data.Is(engine.Writes) || c.kv().siblings(c.conn.bucket) {
		return false
	}
	c.put, ok = c.cmd.data.Put(c.args, c.conn.srv.cfg.now)
	return ok && c.hasValidKey() && len(c.put.Value) <= codec.MaxValue
}

func (c *respCall) hasValidKey() bool { return len(c.args[1]) > 0 && len(c.args[1]) <= codec.MaxKey }

// getAll runs GETs in groups of at least one, limited by the server's free slots and the size of
// the values. Replies go to the connection's output if direct, else into the calls.
func (c *respConn) getAll(calls []*respCall, direct bool) {
	for len(calls) > 0 {
		n := c.srv.enter(min(len(calls), c.atOnce))
		if n == 0 {
			c.stopped(calls, direct)
			return
		}
		told, size := c.getGroup(calls[:n], direct)
		c.srv.leave(n)
		c.atOnce = min(max(told*respValues/max(size, 1), 1), respBatch)
		if told < n {
			c.atOnce = min(c.atOnce, max(told, 1))
			_ = c.write() // if it fails the connection is closed, and the next one fails too
		} else if direct {
			c.flushIfLong()
		}
		calls = calls[told:]
	}
}

// getGroup runs GETs at once. It returns how many it has answered, and the size of their values.
func (c *respConn) getGroup(calls []*respCall, direct bool) (told, size int) {
	c.gets = c.gets[:0]
	for _, call := range calls {
		c.gets = append(c.gets, wire.Call{Bucket: c.bucket, Key: call.args[1], Flags: wire.CallBatchable, Body: getQuery})
	}
	c.srv.kv.cluster.Queries(c.reads, codec.Service, c.gets, func(i int, reply []byte, err error) {
		if told < i || err != nil && len(calls) > 1 && direct && memory.Refused(err) {
			return // it is asked for again when the replies before it are written
		}
		told++
		size += len(reply)
		c.tell(calls[i], direct, func(call *respCall) { call.answerGet(reply, err) })
	})
	clear(c.gets)
	return told, size
}

func (c *respCall) answerGet(reply []byte, err error) {
	var r codec.Result
	if err == nil {
		r, err = codec.ParseResult(reply)
	}
	switch e, exists := r.Newest(); {
	case err != nil:
		c.fail(err)
	case !exists:
		c.null()
	case e.Hash:
		c.error(engine.WrongType)
	default:
		c.bulk(e.Value)
	}
	c.reusable = true
}

// setAll is getAll for SETs.
func (c *respConn) setAll(calls []*respCall, direct bool) {
	for len(calls) > 0 {
		n := c.srv.enter(len(calls))
		if n == 0 {
			c.stopped(calls, direct)
			return
		}
		c.sets = c.sets[:0]
		for _, call := range calls[:n] {
			c.sets = append(c.sets, call.setCall())
		}
		c.srv.kv.cluster.Commands(c.srv.ctx, codec.Service, c.sets, func(i int, reply []byte, err error) {
			c.tell(calls[i], direct, func(call *respCall) { call.answerSet(reply, err) })
		})
		c.srv.leave(n)
		clear(c.sets)
		calls = calls[n:]
	}
}

func (c *respCall) setCall() wire.Call {
	call := wire.Call{Bucket: c.conn.bucket, Key: c.args[1]}
	if c.needsLeaderClock(&c.put) {
		call.Body = new(oneStep(c.args)).Command()
	} else {
		call = commandCall(call.Bucket, call.Key, &codec.Command{Op: codec.OpPut, Expires: c.put.Expires, Value: c.put.Value}, &Options{})
	}
	call.Flags |= wire.CallBatchable
	return call
}

// answerSet takes the reply of a program, or the empty one of a put.
func (c *respCall) answerSet(reply []byte, err error) {
	replies := []codec.Reply{engine.OK}
	if err == nil && len(reply) > 0 {
		replies, err = new(oneStep(c.args)).ParseReplies(reply)
	}
	switch {
	case err == nil:
		c.encode(replies[0])
		c.reusable = true
	case respCode(err) == wire.NotSupported: // the bucket has just become a quorum bucket
		c.data()
	default:
		c.fail(err)
	}
}

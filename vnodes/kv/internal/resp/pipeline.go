package resp

import (
	"cmp"
	"context"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/internal/kv/kvcall"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/internal/caller"
	"github.com/ringcore/ringcore/vnodes/kv/internal/engine"
)

// Most commands of a pipeline are reads of one key and short writes. They go to the router together, without a
// goroutine, context or timer of their own.

var getQuery = codec.AppendQuery(nil, codec.QueryGet)

func getCall(bucket string, key []byte) wire.Call {
	return wire.Call{Bucket: bucket, Key: key, Flags: wire.CallBatchable, Body: getQuery}
}

// mayJoin reports whether the call is known and allowed, and calls are grouped at all.
func (c *request) mayJoin() bool {
	return c.cmd != nil && c.denied == nil && !c.conn.srv.cfg.Off.Has(fastpath.RESPBatches)
}

// isGet reports whether the call is a valid read of one key, which takes one request.
func (c *request) isGet() bool {
	if !c.mayJoin() || c.cmd.data == nil || c.cmd.data.Is(engine.Writes|engine.Script) || !c.cmd.takes(len(c.args)) {
		return false
	}
	return (c.cmd.name == "get" || len(c.cmd.data.Keys(c.args)) == 1 && c.isShortProgram()) && c.hasValidKey()
}

// isShortProgram reports whether the call can run at a leader, and share a request with others.
func (c *request) isShortProgram() bool {
	return c.size <= shortCommand && c.kv().Replicas() > 1 && c.kv().RunsPrograms(c.conn.bucket) &&
		(!c.cmd.data.Is(engine.Recent) || c.kv().CheckRecent() == nil)
}

func (c *request) getCall() wire.Call {
	call := getCall(c.conn.bucket, c.args[1])
	if c.cmd.name != "get" {
		call.Body = new(caller.OneStep(c.args)).Query()
	}
	return call
}

// isSet reports whether the call is a valid write of one key with a short reply, which takes one
// request. It notes in the call whether the write is blind, and then its value.
func (c *request) isSet() bool {
	if !c.mayJoin() || !c.cmd.data.Is(engine.Writes) || c.kv().Siblings(c.conn.bucket) {
		return false
	}
	c.put, c.blind = c.cmd.data.Put(c.args, c.conn.srv.cfg.Now)
	if c.blind {
		return c.hasValidKey() && len(c.put.Value) <= codec.MaxValue
	}
	return c.isShortProgram() && c.cmd.data.RepliesBriefly(c.args) && c.hasValidKey()
}

func (c *request) hasValidKey() bool { return !invalidKey(c.args[1]) }

func invalidKey(key []byte) bool { return len(key) == 0 || len(key) > codec.MaxKey }

// getAll runs the calls that isGet accepts in groups of at least one, limited by the server's free slots
// and the size of the values. Replies go to the connection's output if direct, else into the calls.
func (c *conn) getAll(calls []*request, direct bool) {
	for len(calls) > 0 {
		n := c.srv.enter(min(len(calls), c.atOnce))
		if n == 0 {
			c.stopped(calls, direct)
			return
		}
		told, size := c.getGroup(calls[:n], direct)
		c.srv.leave(n)
		c.atOnce = min(max(told*accessValues/max(size, 1), 1), MaxBatch)
		if told < n {
			c.atOnce = min(c.atOnce, max(told, 1))
			_ = c.write() // if it fails the connection is closed, and the next one fails too
		} else if direct {
			c.flushIfLong()
		}
		calls = calls[told:]
	}
}

// getGroup runs reads at once. It returns how many it has answered, and the size of their values.
func (c *conn) getGroup(calls []*request, direct bool) (told, size int) {
	c.gets = c.gets[:0]
	for _, call := range calls {
		c.gets = append(c.gets, call.getCall())
	}
	c.srv.kv.Cluster.Queries(c.reads, codec.Service, c.gets, func(i int, reply []byte, err error) {
		if told < i || err != nil && len(calls) > 1 && direct && memory.Refused(err) {
			return // it is asked for again when the replies before it are written
		}
		told++
		size += len(reply)
		c.tell(calls[i], direct, func(call *request) { call.answerGet(reply, err) })
	})
	clear(c.gets)
	return told, size
}

func (c *request) answerGet(reply []byte, err error) {
	if c.cmd.name != "get" {
		c.answerProgram(reply, err)
		return
	}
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

// mget is MGET of valid keys in several partitions. When memory is short it goes on key by key, so that its
// own replies in transit are not what it is refused for.
func (c *request) mget(ctx context.Context, keys [][]byte) (all codec.Reply, failed error) {
	spare := c.conn.srv.takeSpare(min(len(keys), FanOut) - 1)
	defer c.conn.srv.leave(spare)
	all = codec.Reply{Kind: codec.ReplyArray, Items: make([]codec.Reply, 0, len(keys))}
	calls := make([]wire.Call, 1+spare)
	size := 0
	longest := 0
	for failed == nil && len(all.Items) < len(keys) {
		group := calls[:min(len(calls), len(keys)-len(all.Items))]
		for i := range group {
			group[i] = getCall(c.conn.bucket, keys[len(all.Items)+i])
		}
		c.kv().Cluster.Queries(ctx, codec.Service, group, func(_ int, reply []byte, err error) {
			r, malformed := codec.ParseResult(reply)
			failed = cmp.Or(failed, err, malformed)
			if failed != nil {
				c.conn.replies.Shrink(len(reply))
				return
			}
			value := codec.Reply{Kind: codec.ReplyNull}
			if e, exists := r.Newest(); exists && !e.Hash {
				value = codec.Reply{Kind: codec.ReplyBulk, Bytes: e.Value}
			}
			all.Items = append(all.Items, value)
			size += engine.Size(&value)
			longest = max(longest, len(reply))
		})
		switch {
		case size > maxAnswer:
			failed = errLongAnswer
		case memory.Refused(failed) && len(group) > 1:
			calls = calls[:1]
			failed = nil
		case memory.Refused(failed):
			failed = c.conn.replies.Refuse(2 * longest) // the next value, and its copy in transit
		}
	}
	return all, failed
}

// setAll is getAll for the calls that isSet accepts.
func (c *conn) setAll(calls []*request, direct bool) {
	for len(calls) > 0 {
		n := c.srv.enter(len(calls))
		if n == 0 {
			c.stopped(calls, direct)
			return
		}
		c.setGroup(calls[:n], direct)
		c.srv.leave(n)
		calls = calls[n:]
	}
}

func (c *conn) setGroup(calls []*request, direct bool) {
	ctx := c.srv.ctx
	if slices.ContainsFunc(calls, func(call *request) bool { return !call.blind && call.timeout() == updateTimeout }) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, updateTimeout)
		defer cancel()
	}
	c.sets = c.sets[:0]
	for _, call := range calls {
		c.sets = append(c.sets, call.setCall())
	}
	c.srv.kv.Cluster.Commands(ctx, codec.Service, c.sets, func(i int, reply []byte, err error) {
		c.tell(calls[i], direct, func(call *request) { call.answerProgram(reply, err) })
	})
	clear(c.sets)
}

func (c *request) setCall() wire.Call {
	call := wire.Call{Bucket: c.conn.bucket, Key: c.args[1]}
	if !c.blind || c.needsLeaderClock(&c.put) {
		call.Body = new(caller.OneStep(c.args)).Command()
	} else {
		call = kvcall.Options{}.Command(call.Bucket, call.Key, kvcall.Encode(&codec.Command{Op: codec.OpPut, Expires: c.put.Expires, Value: c.put.Value}))
	}
	call.Flags |= wire.CallBatchable
	return call
}

// answerProgram takes the reply of a program, or the empty one of a put.
func (c *request) answerProgram(reply []byte, err error) {
	replies := []codec.Reply{engine.OK}
	if err == nil && len(reply) > 0 {
		replies, err = new(caller.OneStep(c.args)).ParseReplies(reply)
	}
	switch {
	case err == nil:
		c.encode(replies[0])
		c.reusable = true
	case caller.Code(err) == wire.NotSupported: // the bucket has just become a quorum bucket
		c.data()
	default:
		c.fail(err)
	}
}

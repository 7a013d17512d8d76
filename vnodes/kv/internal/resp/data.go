package resp

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/internal/kv/kvcall"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/internal/caller"
	"github.com/ringcore/ringcore/vnodes/kv/internal/engine"
	"github.com/ringcore/ringcore/vnodes/kv/internal/script"
)

// FanOut is how many keys of one command are asked for at once, at most.
const FanOut = 32

// updateTimeout is the timeout of a read-modify-write command. After 3 s go-redis resends a command
// by itself, and SET NX would then find the value of its first try.
const updateTimeout = 2500 * time.Millisecond

// shortCommand is the size up to which a command may share a log entry with others.
const shortCommand = 4 << 10

var errLongAnswer = wire.Errorf(wire.TooLarge, "the values have more than %d bytes: ask for fewer keys at a time", maxAnswer)

func (c *request) kv() *caller.Caller { return c.conn.srv.kv }

func (c *request) store() Store { return c.conn.srv.store }

// each calls f for 0 to n-1 and returns the first error. It works on as many at a
// time as the server has slots to spare, and on one in any case.
func (c *request) each(n int, f func(ctx context.Context, i int) error) error {
	if n == 1 {
		return f(c.ctx, 0)
	}
	g, ctx := errgroup.WithContext(c.ctx)
	var next atomic.Int64
	work := func() error {
		for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
			if err := f(ctx, i); err != nil {
				return err
			}
		}
		return nil
	}
	spare := c.conn.srv.takeSpare(min(n, FanOut) - 1)
	defer c.conn.srv.leave(spare)
	for range 1 + spare { // the command itself has one
		g.Go(work)
	}
	return g.Wait()
}

// data runs a command of the engine.
func (c *request) data() {
	step, problem := c.step()
	if problem != "" {
		c.error(problem)
		return
	}
	r := c.kv().Cluster.Ring()
	run := c.runStep
	if cmd := c.cmd.data; cmd.Is(engine.PerKey) && len(cmd.Keys(step)) > 1 {
		run = c.runPerKey
	} else if c.spans(c.conn.bucket) {
		run = c.runAsTransaction
	}
	switch reply, err := run(c.ctx, step); {
	case c.kv().Outgrown(r, err):
		c.data()
	case err != nil:
		c.fail(err)
	default:
		c.encode(reply)
	}
}

// runPerKey runs a command such as MGET: atomically if one vnode can take it whole or if it writes to an
// exact bucket, else key by key.
func (c *request) runPerKey(ctx context.Context, step codec.Step) (codec.Reply, error) {
	cmd := c.cmd.data
	bucket := c.conn.bucket
	if c.kv().RunsPrograms(bucket) && c.kv().Colocated(bucket, cmd.Keys(step)) {
		if reply, err := c.runAtVnode(ctx, step); !c.kv().NotExact(bucket, err) && caller.Code(err) != wire.TooLarge {
			return reply, err
		}
	} else if cmd.Is(engine.Writes) && c.kv().Cluster.Ring().Exact(bucket) {
		if reply, err := c.runAsTransaction(ctx, step); !c.kv().NotExact(bucket, err) && caller.Code(err) != wire.TooLarge {
			return reply, err
		}
	}
	if cmd.Name == "mget" && !c.conn.srv.cfg.Off.Has(fastpath.RESPBatches) && !slices.ContainsFunc(step[1:], invalidKey) {
		return c.mget(ctx, step[1:])
	}
	return c.runKeyByKey(cmd.Distinct(cmd.Split(step)))
}

// runKeyByKey runs the steps of a split command. If one fails when another may have written, the error is Maybe.
func (c *request) runKeyByKey(steps []codec.Step) (codec.Reply, error) {
	replies := make([]codec.Reply, len(steps))
	writes := c.cmd.data.Is(engine.Writes)
	var size atomic.Int64
	var ran atomic.Bool
	err := c.each(len(steps), func(ctx context.Context, i int) (err error) {
		if err := ctx.Err(); err != nil {
			return err
		}
		if writes {
			ctx = c.ctx // a write that another's failure cancels would have an unknown outcome
		}
		if replies[i], err = c.runStep(ctx, steps[i]); err == nil || mayHaveRun(caller.Code(err)) {
			ran.Store(true)
		}
		if size.Add(int64(engine.Size(&replies[i]))) > maxAnswer {
			return errLongAnswer
		}
		return err
	})
	if err != nil && writes && ran.Load() && !mayHaveRun(caller.Code(err)) {
		err = wire.Errorf(wire.Maybe, "some keys may have been written, and one was refused (%v)", err)
	}
	return engine.Join(replies), err
}

func (c *request) runAsTransaction(ctx context.Context, _ codec.Step) (codec.Reply, error) {
	t := c.conn.newPlan(nil)
	steps, err := t.add(c, c.conn.bucket)
	if err == nil && len(t.parts) > 0 {
		err = t.transact(ctx)
	}
	if err != nil {
		return codec.Reply{}, err
	}
	return engine.Join(t.replies(steps)), nil
}

// runStep runs a command that cannot be split.
func (c *request) runStep(ctx context.Context, step codec.Step) (codec.Reply, error) {
	k := c.kv()
	cmd := c.cmd.data
	bucket := c.conn.bucket
	if e, ok := cmd.Put(step, c.conn.srv.cfg.Now); ok && !c.needsLeaderClock(&e) {
		err := c.store().Replace(ctx, bucket, step[1], e.Value, codec.ExpiryTime(e.Expires))
		return engine.OK, err
	}
	if cmd.Is(engine.Exact) {
		if err := c.checkExact(bucket); err != nil {
			return codec.Reply{}, err
		}
		return c.runAtVnode(ctx, step)
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout())
	defer cancel()
	if k.RunsPrograms(bucket) {
		if reply, err := c.runAtVnode(ctx, step); !k.NotExact(bucket, err) || ctx.Err() != nil {
			return reply, err
		}
	}
	return k.RunOptimistic(ctx, bucket, cmd, step, c.conn.srv.cfg.Now)
}

// needsLeaderClock reports whether a SET of e must run as a program instead of a put: in an exact
// bucket, a time to live counts from the leader's clock.
func (c *request) needsLeaderClock(e *codec.Envelope) bool {
	return e.Expires != 0 && c.kv().Replicas() > 1 && c.kv().RunsPrograms(c.conn.bucket)
}

// checkExact says why a command with the flag Exact cannot run on bucket.
func (c *request) checkExact(bucket string) error {
	k := c.kv()
	switch err := k.CheckPrograms(bucket); {
	case err != nil:
		return err
	case c.spans(bucket):
		return cmp.Or(k.CheckPrograms(c.destination(bucket)), k.CheckRecent())
	case !k.Colocated(bucket, c.cmd.data.Keys(c.args)):
		return caller.ErrCrossSlot
	}
	return nil
}

func (c *request) timeout() time.Duration {
	if cmd := c.cmd.data; cmd.Is(engine.Writes) && !cmd.Is(engine.PerKey) {
		return updateTimeout
	}
	return c.conn.srv.kv.Timeout()
}

func (c *request) runAtVnode(ctx context.Context, step codec.Step) (codec.Reply, error) {
	key, reply, err := caller.Route(c.cmd.data, step, c.conn.srv.cfg.Now)
	if key == nil {
		return reply, err
	}
	replies, err := c.kv().Run(ctx, codec.Part{Bucket: c.conn.bucket, Key: key, Program: caller.OneStep(step)}, kvcall.Options{Timeout: c.timeout()})
	if err != nil {
		return reply, err
	}
	return replies[0], nil
}

// Scripts are cached by the node that the client talks to, and travel to the vnode with each call.

// step returns the call as the engine takes it, or an error reply. EVALSHA becomes EVAL.
func (c *request) step() (step codec.Step, problem string) {
	switch c.cmd.name {
	case "eval", "eval_ro":
		_, problem = c.loadScript(c.args[1])
	case "evalsha", "evalsha_ro":
		s := c.conn.srv.scripts.Get(c.option(1))
		if s == nil {
			return nil, "NOSCRIPT No matching script. Please use EVAL."
		}
		return append(codec.NewStep(c.cmd.data.Name, s.Source), c.args[2:]...), ""
	}
	return c.args, problem
}

// confined reports whether a script can affect other calls only through the keys that it names. EVAL
// may load a script for later calls, and a {tag} gives access to further keys.
func (c *request) confined() bool {
	keys := c.keys()
	loadsNothing := c.cached || strings.HasPrefix(c.cmd.name, "evalsha")
	return loadsNothing && len(keys) > 0 && !invalidKey(keys[0]) && !mayHaveTag(keys[0])
}

func mayHaveTag(key []byte) bool { return bytes.Contains(key, []byte("{")) }

func (c *request) loadScript(source []byte) (sha, problem string) {
	s, err := script.Compile(&script.Budget{}, source)
	if err != nil {
		return "", "ERR " + err.Error()
	}
	c.conn.srv.scripts.Add(s)
	return s.SHA, ""
}

// script is SCRIPT LOAD|EXISTS|FLUSH|KILL.
func (c *request) script() {
	switch sub, n := c.option(1), len(c.args); {
	case sub == "load" && n == 3:
		if sha, problem := c.loadScript(c.args[2]); problem != "" {
			c.error(problem)
		} else {
			c.word(sha)
		}
	case sub == "exists" && n > 2:
		c.array(n - 2)
		for i := 2; i < n; i++ {
			c.flag(c.conn.srv.scripts.Get(c.option(i)) != nil)
		}
	case sub == "flush" && (n == 2 || n == 3 && (c.option(2) == "sync" || c.option(2) == "async")):
		c.conn.srv.scripts.Clear()
		c.ok()
	case sub == "flush":
		c.error("ERR SCRIPT FLUSH only support SYNC|ASYNC option")
	case sub == "kill" && n == 2:
		c.error("NOTBUSY No scripts in execution right now.")
	case sub == "load" || sub == "exists" || sub == "kill":
		c.error(engine.WrongArgs("script|" + sub))
	default:
		c.unknownSub()
	}
}

package kv

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// respFanOut is how many keys of one command are asked for at once, at most.
const respFanOut = 32

// respUpdateTimeout is the timeout of a read-modify-write command. After 3 s go-redis resends a command
// by itself, and SET NX would then find the value of its first try.
const respUpdateTimeout = 2500 * time.Millisecond

func (c *respCall) kv() *KV { return c.conn.srv.kv }

// fetch reads one key; nil if it has no value.
func (c *respCall) fetch(ctx context.Context, key []byte, stat bool) (*Object, error) {
	read := c.kv().Get
	if stat {
		read = c.kv().Stat
	}
	obj, err := read(ctx, c.conn.bucket, key, Options{})
	if noValue(key, err) {
		return nil, nil
	}
	return &obj, err
}

// noValue reports whether err says that key has no value. The empty key never has one.
func noValue(key []byte, err error) bool { return errors.Is(err, ErrNotFound) || len(key) == 0 }

// each calls f for 0 to n-1 and returns the first error. It works on as many at a
// time as the server has slots to spare, and on one in any case.
func (c *respCall) each(n int, f func(ctx context.Context, i int) error) error {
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
	slots := c.conn.srv.slots
	for range min(n, respFanOut) - 1 {
		select {
		case slots <- struct{}{}:
			g.Go(func() error {
				defer func() { <-slots }()
				return work()
			})
			continue
		default:
		}
		break
	}
	g.Go(work) // in the slot that the command itself has
	return g.Wait()
}

func (c *respCall) get() {
	obj, err := c.fetch(c.ctx, c.args[1], false)
	if err != nil {
		c.fail(err)
		return
	}
	c.value(obj)
}

func (c *respCall) strlen() {
	obj, err := c.fetch(c.ctx, c.args[1], false)
	switch {
	case err != nil:
		c.fail(err)
	case obj == nil:
		c.int(0)
	default:
		c.int(int64(len(obj.Value)))
	}
}

func (c *respCall) mget() {
	keys := c.args[1:]
	objs := make([]*Object, len(keys))
	var size atomic.Int64
	err := c.each(len(keys), func(ctx context.Context, i int) (err error) {
		if objs[i], err = c.fetch(ctx, keys[i], false); objs[i] != nil && size.Add(int64(len(objs[i].Value))) > respMaxAnswer {
			err = wire.Errorf(wire.TooLarge, "the values have more than %d bytes: ask for fewer keys at a time", respMaxAnswer)
		}
		return err
	})
	if err != nil {
		c.fail(err)
		return
	}
	c.array(len(objs))
	for _, obj := range objs {
		c.value(obj)
	}
}

// mset is MSET key value …: not one atomic write as in Redis, but one for each
// key. After an error some of them may be stored.
func (c *respCall) mset() {
	if len(c.args)%2 == 0 {
		c.wrongArgs()
		return
	}
	last := make(map[string]int, len(c.args)/2) // of a key named twice, the last value counts
	for i := 1; i < len(c.args); i += 2 {
		last[string(c.args[i])] = i
	}
	places := make([]int, 0, len(last))
	for _, i := range last {
		places = append(places, i)
	}
	err := c.each(len(places), func(ctx context.Context, j int) error {
		i := places[j]
		return c.kv().Replace(ctx, c.conn.bucket, c.args[i], c.args[i+1], Options{})
	})
	if err != nil {
		c.fail(err)
		return
	}
	c.ok()
}

// set is SET key value [NX|XX] [GET] [EX s|PX ms|EXAT s|PXAT ms|KEEPTTL].
func (c *respCall) set() {
	a, problem := c.setArgs()
	switch {
	case problem != "":
		c.error(problem)
	case a.cond == 0 && !a.get:
		c.replace(c.args[2], a.expires)
	default:
		out, err := c.putIf(a.cond, a.expires)
		switch {
		case err != nil:
			c.fail(err)
		case a.get:
			c.value(out.Old)
		case out.Applied:
			c.ok()
		default:
			c.null()
		}
	}
}

func (c *respCall) replace(value []byte, expires time.Time) {
	if err := c.kv().Replace(c.ctx, c.conn.bucket, c.args[1], value, Options{Expires: expires}); err != nil {
		c.fail(err)
		return
	}
	c.ok()
}

// putIf stores the argument after the key.
func (c *respCall) putIf(cond codec.Cond, expires time.Time) (Outcome, error) {
	return c.kv().PutIf(c.ctx, c.conn.bucket, c.args[1], c.args[2], cond, Options{Expires: expires, Timeout: respUpdateTimeout})
}

func (c *respCall) setnx() {
	out, err := c.putIf(codec.IfAbsent, time.Time{})
	if err != nil {
		c.fail(err)
		return
	}
	c.flag(out.Applied)
}

func (c *respCall) getset() {
	out, err := c.putIf(0, time.Time{})
	if err != nil {
		c.fail(err)
		return
	}
	c.value(out.Old)
}

// setArgs are the options after SET key value.
type setArgs struct {
	cond    codec.Cond
	get     bool
	expires time.Time
}

func (c *respCall) setArgs() (a setArgs, problem string) {
	var unit string
	var ttl []byte
	for i := 3; i < len(c.args); i++ {
		switch opt := c.option(i); opt {
		case "nx":
			a.cond |= codec.IfAbsent
		case "xx":
			a.cond |= codec.IfExists
		case "get":
			a.get = true
		case "keepttl":
			a.cond |= codec.KeepTTL
		case "ex", "px", "exat", "pxat":
			if i++; i == len(c.args) || unit != "" && unit != opt {
				return a, respSyntax
			}
			unit, ttl = opt, c.args[i]
		default:
			return a, respSyntax
		}
	}
	both := codec.IfAbsent | codec.IfExists
	if a.cond&both == both || a.cond&codec.KeepTTL != 0 && unit != "" {
		return a, respSyntax
	}
	if unit != "" {
		a.expires, problem = c.expiry(unit, ttl)
	}
	return a, problem
}

func (c *respCall) getdel() {
	obj, err := c.kv().Delete(c.ctx, c.conn.bucket, c.args[1], Options{Timeout: respUpdateTimeout})
	switch {
	case err == nil:
		c.value(&obj)
	case noValue(c.args[1], err):
		c.null()
	default:
		c.fail(err)
	}
}

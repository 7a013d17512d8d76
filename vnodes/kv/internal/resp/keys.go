package resp

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"strconv"

	"golang.org/x/sync/errgroup"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/kv/kvcall"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/internal/engine"
)

// maxAnswer bounds the bytes of an answer to KEYS and MGET.
const maxAnswer = 64 << 20

// MaxPattern bounds the bytes of a pattern.
const MaxPattern = engine.MaxPattern

func (c *request) dbsize() {
	n := int64(0)
	if err := c.store().Keys(c.ctx, c.conn.bucket, func([]byte) error { n++; return nil }); err != nil {
		c.fail(err)
		return
	}
	c.int(n)
}

func (c *request) listKeys() {
	if err := engine.CheckPattern(c.args[1]); err != nil {
		c.fail(err)
		return
	}
	var keys reply
	n, size := 0, 0
	err := c.store().Keys(c.ctx, c.conn.bucket, func(key []byte) error {
		if err := c.ctx.Err(); err != nil || !engine.Match(c.args[1], key) {
			return err
		}
		size += len(key)
		if size > maxAnswer {
			return wire.Errorf(wire.TooLarge, "more than %d bytes of keys match: use SCAN", maxAnswer)
		}
		before := len(keys.b)
		keys.bulk(key)
		n++
		return c.conn.replies.Grow(len(keys.b) - before)
	})
	if err != nil {
		c.fail(err)
		return
	}
	c.array(n)
	c.b = append(c.b, keys.b...)
}

// scan is SCAN cursor [MATCH pattern] [COUNT n] [TYPE string|hash].
func (c *request) scan() {
	cursor, ok := engine.ParseCursor(c.args[1])
	o, problem := engine.ParseScan(c.args[2:], true)
	if !ok {
		problem = engine.BadCursor
	}
	if problem != "" {
		c.error(problem)
		return
	}
	keys, next, err := c.store().Scan(c.ctx, c.conn.bucket, cursor, o.Count)
	keys = slices.DeleteFunc(keys, func(key []byte) bool { return c.ctx.Err() != nil || !engine.Match(o.Pattern, key) })
	if err == nil && o.Type != "" {
		keys, err = c.ofType(keys, o.Type)
	}
	if err = cmp.Or(err, c.ctx.Err()); err != nil {
		c.fail(err)
		return
	}
	c.array(2)
	c.word(strconv.FormatUint(next, 10))
	c.array(len(keys))
	for _, key := range keys {
		c.bulk(key)
	}
}

// randomKey is RANDOMKEY: one of the keys that a scan finds next from a random place.
func (c *request) randomKey() {
	keys, _, err := c.store().Scan(c.ctx, c.conn.bucket, c.store().RandomCursor(), 1)
	if err == nil && len(keys) == 0 {
		keys, _, err = c.store().Scan(c.ctx, c.conn.bucket, 0, 1)
	}
	switch {
	case err != nil:
		c.fail(err)
	case len(keys) == 0:
		c.null()
	default:
		c.bulk(keys[rand.N(len(keys))])
	}
}

// ofType returns the keys whose values are of the given type.
func (c *request) ofType(keys [][]byte, kind string) ([][]byte, error) {
	err := c.each(len(keys), func(ctx context.Context, i int) error {
		r, err := c.kv().Result(ctx, c.conn.bucket, keys[i], codec.QueryStat, kvcall.Options{})
		if e, exists := r.Newest(); !exists || e.Type() != kind {
			keys[i] = nil
		}
		return err
	})
	return slices.DeleteFunc(keys, func(key []byte) bool { return key == nil }), err
}

// flush is FLUSHDB or FLUSHALL [SYNC|ASYNC]; it always waits.
func (c *request) flush() {
	if opt := c.option(1); len(c.args) > 2 || len(c.args) == 2 && opt != "sync" && opt != "async" {
		c.error(engine.Syntax)
		return
	}
	buckets := []string{c.conn.bucket}
	if c.cmd.name == "flushall" {
		buckets = databases[:]
	}
	c.conn.session.Audit(c.cmd.name, "buckets", buckets)
	var g errgroup.Group
	for _, bucket := range buckets {
		g.Go(func() error { return c.store().Clear(c.ctx, bucket) })
	}
	if err := g.Wait(); err != nil {
		c.fail(err)
		return
	}
	c.ok()
}

package kv

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	"golang.org/x/sync/errgroup"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/internal/engine"
)

// respMaxAnswer bounds the bytes of an answer to KEYS and MGET.
const respMaxAnswer = 64 << 20

// respMaxPattern bounds the bytes of a pattern: matching takes up to its length times the key's.
const respMaxPattern = 1 << 10

// checkPattern replies with an error, and returns false, if pattern is too long.
func (c *respCall) checkPattern(pattern []byte) bool {
	if len(pattern) > respMaxPattern {
		c.fail(wire.Errorf(wire.TooLarge, "the pattern has %d bytes, at most %d are allowed", len(pattern), respMaxPattern))
	}
	return len(pattern) <= respMaxPattern
}

// walk lists all keys. What cannot be reached is an error: half an answer would be wrong.
func (c *respCall) walk(emit func(key []byte) error) error {
	cover, err := c.kv().Keys(c.ctx, c.conn.bucket, Options{}, func(e *Entry) error { return emit(e.Key) })
	if err == nil && !cover.Complete {
		err = incomplete(&cover)
	}
	return err
}

func (c *respCall) dbsize() {
	n := int64(0)
	if err := c.walk(func([]byte) error { n++; return nil }); err != nil {
		c.fail(err)
		return
	}
	c.int(n)
}

func (c *respCall) listKeys() {
	if !c.checkPattern(c.args[1]) {
		return
	}
	var keys reply
	n, size := 0, 0
	err := c.walk(func(key []byte) error {
		if err := c.ctx.Err(); err != nil || !globMatch(c.args[1], key) {
			return err
		}
		if size += len(key); size > respMaxAnswer {
			return wire.Errorf(wire.TooLarge, "more than %d bytes of keys match: use SCAN", respMaxAnswer)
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

func (c *respCall) keyList(keys [][]byte) {
	c.array(len(keys))
	for _, key := range keys {
		c.bulk(key)
	}
}

// scan is SCAN cursor [MATCH pattern] [COUNT n] [TYPE string|hash].
func (c *respCall) scan() {
	cursor, err := strconv.ParseUint(string(c.args[1]), 10, 64)
	if err != nil {
		c.error("ERR invalid cursor")
		return
	}
	pattern, count, kind := []byte("*"), 10, ""
	for i := 2; i < len(c.args); i += 2 {
		if i+1 == len(c.args) {
			c.error(engine.Syntax)
			return
		}
		switch arg := c.args[i+1]; c.option(i) {
		case "match":
			pattern = arg
		case "count":
			if count, err = strconv.Atoi(string(arg)); err != nil {
				c.error(engine.NotInteger)
				return
			}
			if count < 1 {
				c.error(engine.Syntax)
				return
			}
		case "type":
			kind = cmp.Or(c.option(i+1), "none")
		default:
			c.error(engine.Syntax)
			return
		}
	}
	if !c.checkPattern(pattern) {
		return
	}
	keys, next, err := c.kv().Scan(c.ctx, c.conn.bucket, cursor, count, Options{})
	keys = slices.DeleteFunc(keys, func(key []byte) bool { return c.ctx.Err() != nil || !globMatch(pattern, key) })
	if err == nil && kind != "" {
		keys, err = c.ofType(keys, kind)
	}
	if err = cmp.Or(err, c.ctx.Err()); err != nil {
		c.fail(err)
		return
	}
	c.array(2)
	c.word(strconv.FormatUint(next, 10))
	c.keyList(keys)
}

// ofType returns the keys whose values are of the given type.
func (c *respCall) ofType(keys [][]byte, kind string) ([][]byte, error) {
	err := c.each(len(keys), func(ctx context.Context, i int) error {
		r, err := c.kv().result(ctx, c.conn.bucket, keys[i], codec.QueryStat, &Options{})
		if e, exists := r.Newest(); !exists || e.Type() != kind {
			keys[i] = nil
		}
		return err
	})
	return slices.DeleteFunc(keys, func(key []byte) bool { return key == nil }), err
}

// flush is FLUSHDB or FLUSHALL [SYNC|ASYNC]; it always waits.
func (c *respCall) flush() {
	if opt := c.option(1); len(c.args) > 2 || len(c.args) == 2 && opt != "sync" && opt != "async" {
		c.error(engine.Syntax)
		return
	}
	buckets := []string{c.conn.bucket}
	if c.cmd.name == "flushall" {
		buckets = respBuckets[:]
	}
	c.conn.session.Audit(c.cmd.name, "buckets", buckets)
	var g errgroup.Group
	for _, bucket := range buckets {
		g.Go(func() error {
			res, err := c.kv().Clear(c.ctx, bucket, Options{})
			if err == nil && !res.Complete {
				err = wire.Errorf(wire.Unavailable, "%d keys deleted; %d keys could not be, and %d partitions not be reached: %v",
					res.Deleted, res.Failed, len(res.Missing), res.Missing)
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		c.fail(err)
		return
	}
	c.ok()
}

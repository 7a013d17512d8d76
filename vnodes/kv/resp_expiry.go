package kv

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Redis names units of time by options, and by letters of a command's name: a p for
// milliseconds, an "at" for a time since the epoch instead of from now on.
func expiryUnit(command string) string {
	unit := "ex"
	if command[0] == 'p' {
		unit = "px"
	}
	if strings.HasSuffix(command, "at") {
		unit += "at"
	}
	return unit
}

// expiry reads a time to live, or an absolute expiry, in the unit that the option says. It must
// be positive.
func (c *respCall) expiry(unit string, arg []byte) (at time.Time, problem string) {
	n, ok := respInteger(arg)
	if !ok {
		return at, respNotInteger
	}
	if at, ok := expireAt(c.conn.srv.cfg.now(), unit, n); ok && n > 0 {
		return at, ""
	}
	return at, c.badExpiry()
}

func (c *respCall) badExpiry() string {
	return fmt.Sprintf("ERR invalid expire time in '%s' command", c.cmd.name)
}

// expireAt is now or the epoch plus n seconds (ex, exat) or milliseconds; false
// if that is no 64-bit number of milliseconds.
func expireAt(now time.Time, unit string, n int64) (time.Time, bool) {
	if unit[0] == 'e' {
		if n > math.MaxInt64/1000 || n < math.MinInt64/1000 {
			return time.Time{}, false
		}
		n *= 1000
	}
	if len(unit) == 2 {
		if n > math.MaxInt64-now.UnixMilli() {
			return time.Time{}, false
		}
		n += now.UnixMilli()
	}
	return time.UnixMilli(n), true
}

// setex is SETEX and PSETEX key time value.
func (c *respCall) setex() {
	at, problem := c.expiry(expiryUnit(c.cmd.name), c.args[2])
	if problem != "" {
		c.error(problem)
		return
	}
	c.replace(c.args[3], at)
}

// getex is GETEX key [EX s|PX ms|EXAT s|PXAT ms|PERSIST].
func (c *respCall) getex() {
	var at time.Time // never, for PERSIST
	switch opt := c.option(2); {
	case len(c.args) == 2:
		c.get()
		return
	case opt == "persist" && len(c.args) == 3:
	case len(c.args) == 4 && (opt == "ex" || opt == "px" || opt == "exat" || opt == "pxat"):
		var problem string
		if at, problem = c.expiry(opt, c.args[3]); problem != "" {
			if obj, err := c.fetch(c.ctx, c.args[1], true); err == nil && obj == nil {
				c.null() // Redis checks the key before the argument
				return
			}
			c.error(problem)
			return
		}
		if !at.After(c.conn.srv.cfg.now()) {
			c.getdel()
			return
		}
	default:
		c.error(respSyntax)
		return
	}
	out, err := c.expireAt(c.ctx, at)
	if err != nil {
		c.fail(err)
		return
	}
	c.value(out.Old)
}

// ttl is TTL, PTTL, EXPIRETIME and PEXPIRETIME: -1 for ever, -2 if there is no value.
func (c *respCall) ttl() {
	obj, err := c.fetch(c.ctx, c.args[1], true)
	switch {
	case err != nil:
		c.fail(err)
		return
	case obj == nil:
		c.int(-2)
		return
	case obj.Expires.IsZero():
		c.int(-1)
		return
	}
	ms := obj.Expires.UnixMilli() // a Duration ends after 292 years
	if strings.HasSuffix(c.cmd.name, "ttl") {
		ms = max(ms-c.conn.srv.cfg.now().UnixMilli(), 0)
	}
	if c.cmd.name[0] != 'p' {
		ms = (ms + 500) / 1000
	}
	c.int(ms)
}

// expire is EXPIRE, PEXPIRE, EXPIREAT and PEXPIREAT key time [NX|XX|GT|LT]. A time that has
// passed deletes the key.
func (c *respCall) expire() {
	cond, problem := c.expireConds()
	if problem != "" {
		c.error(problem)
		return
	}
	n, ok := respInteger(c.args[2])
	if !ok {
		c.error(respNotInteger)
		return
	}
	at, ok := expireAt(c.conn.srv.cfg.now(), expiryUnit(c.cmd.name), n)
	if !ok {
		c.error(c.badExpiry())
		return
	}
	done, err := c.expireTo(at, cond)
	if err != nil {
		c.fail(err)
		return
	}
	c.flag(done)
}

// expireTo gives the key a time of expiry if cond allows it. It retries after a concurrent
// write, as KV.PutIf does.
func (c *respCall) expireTo(at time.Time, cond expireConds) (done bool, err error) {
	ctx, cancel := context.WithTimeout(c.ctx, respUpdateTimeout)
	defer cancel()
	past := !at.After(c.conn.srv.cfg.now())
	if cond == (expireConds{}) && !past {
		out, err := c.expireAt(ctx, at)
		return out.Applied, err
	}
	for range expireTries {
		obj, err := c.fetch(ctx, c.args[1], true)
		if err != nil || obj == nil || !cond.allow(obj.Expires, at) {
			return false, err
		}
		if past {
			_, err := c.kv().Delete(ctx, c.conn.bucket, c.args[1], Options{Context: obj.Context})
			if errors.Is(err, ErrNotFound) {
				return false, nil
			}
			return err == nil, err
		}
		out, err := c.kv().putIf(ctx, c.conn.bucket, c.args[1], codec.Command{
			Op: codec.OpPutIf, Cond: codec.KeepValue | codec.IfUnchanged, Context: obj.Context, Expires: codec.Expiry(at),
		}, &Options{})
		if err != nil || out.Applied {
			return out.Applied, err
		}
	}
	return false, wire.Errorf(wire.Conflict, "others kept writing the key: try again")
}

const expireTries = 5

// expireConds are the options NX, XX, GT and LT: conditions on a key's current expiry.
type expireConds struct{ none, some, later, sooner bool }

// expireConds reads the options of EXPIRE.
func (c *respCall) expireConds() (x expireConds, problem string) {
	for i := 3; i < len(c.args); i++ {
		switch c.option(i) {
		case "nx":
			x.none = true
		case "xx":
			x.some = true
		case "gt":
			x.later = true
		case "lt":
			x.sooner = true
		default:
			return x, fmt.Sprintf("ERR Unsupported option %s", clip(c.args[i]))
		}
	}
	switch {
	case x.none && (x.some || x.later || x.sooner):
		return x, "ERR NX and XX, GT or LT options at the same time are not compatible"
	case x.later && x.sooner:
		return x, "ERR GT and LT options at the same time are not compatible"
	}
	return x, ""
}

// allow reports whether the time may change from have to at. Zero is never: later than all.
func (x expireConds) allow(have, at time.Time) bool {
	never := have.IsZero()
	return !(x.none && !never || x.some && never ||
		x.later && (never || !at.After(have)) || x.sooner && !never && !at.Before(have))
}

func (c *respCall) expireAt(ctx context.Context, at time.Time) (Outcome, error) {
	if len(c.args[1]) == 0 {
		return Outcome{}, nil
	}
	return c.kv().Expire(ctx, c.conn.bucket, c.args[1], at, Options{Timeout: respUpdateTimeout})
}

func (c *respCall) persist() {
	out, err := c.expireAt(c.ctx, time.Time{})
	if err != nil {
		c.fail(err)
		return
	}
	c.flag(out.Applied)
}

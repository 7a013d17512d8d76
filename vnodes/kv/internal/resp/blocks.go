package resp

import (
	"crypto/sha1"
	"encoding/hex"
	"slices"

	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/vnodes/kv/internal/engine"
)

// Waves consist of units. A unit is a call, or a block: a whole MULTI … EXEC that neither depends on the connection's
// state nor changes it. A block is one request, whose args are the keys of its commands, and which gives all their replies.

var blockCommand = &command{name: "exec", access: accessWrite}

// leadingUnits returns the units up to the first call that must run alone, or else that call. n counts their calls.
func (c *conn) leadingUnits(calls []*request) (units []*request, n int) {
	if len(calls) == 1 || !slices.ContainsFunc(calls, func(call *request) bool { return call.runsAlone() || call.runsScript() }) {
		return calls, len(calls)
	}
	var scripts, tags bool
	for n < len(calls) {
		unit, length := c.nextUnit(calls[n:])
		scripts = scripts || unit.runsScript()
		tags = tags || slices.ContainsFunc(unit.keys(), mayHaveTag)
		if unit.runsAlone() || scripts && tags { // a script on the key k may use {k}x without naming it
			break
		}
		units = append(units, unit)
		n += length
	}
	if len(units) < 2 {
		return calls[:1], 1
	}
	return units, n
}

func (c *request) is(name string) bool { return c.cmd != nil && c.cmd.name == name }

func (c *request) runsAlone() bool { return c.access()&accessAlone != 0 }

func (c *request) runsScript() bool {
	return c.cmd != nil && c.cmd.data.Is(engine.Script) || slices.ContainsFunc(c.block, (*request).runsScript)
}

// nextUnit returns the first unit of calls, and how many of them it has.
func (c *conn) nextUnit(calls []*request) (unit *request, length int) {
	first := calls[0]
	first.noteCached()
	if !first.is("multi") || !c.takesBlocks() {
		return first, 1
	}
	var keys [][]byte
	for i, call := range calls[1:] {
		if call.is("exec") && i > 0 && c.accepts(first) && c.accepts(call) {
			return &request{ctx: c.writes, conn: c, cmd: blockCommand, args: keys, block: calls[1 : i+1]}, i + 2
		}
		call.noteCached()
		if !c.fitsBlock(call) {
			break
		}
		keys = append(keys, call.keys()...)
	}
	return first, 1
}

// noteCached sets c.cached.
func (c *request) noteCached() {
	if (c.is("eval") || c.is("eval_ro")) && len(c.args) > 1 {
		sum := sha1.Sum(c.args[1])
		c.cached = c.conn.srv.scripts.Get(hex.EncodeToString(sum[:])) != nil
	}
}

// takesBlocks reports whether a MULTI would now begin a transaction without conditions.
func (c *conn) takesBlocks() bool {
	watches := len(c.watched.keys) > 0 || c.watched.charged > 0 || c.watched.failed
	return c.tx == nil && !watches && c.srv.kv.RunsPrograms(c.bucket)
}

// fitsBlock reports whether queue would take the call, and the call concerns only the keys that it names.
func (c *conn) fitsBlock(call *request) bool {
	if call.runsAlone() || call.size > MaxTxBytes/MaxBatch || !c.accepts(call) {
		return false
	}
	return !call.cmd.data.Is(engine.Exact) || call.checkExact(c.bucket) == nil
}

// accepts authorizes a call, and reports whether it is valid and allowed.
func (c *conn) accepts(call *request) bool {
	if call.denied == nil {
		call.authorize(c.bucket)
	}
	return call.problem() == ""
}

// runBlock answers as MULTI, queue and exec would. It changes nothing in the connection, so blocks may run concurrently.
func (c *request) runBlock() {
	c.ok()
	for range c.block {
		c.text("QUEUED")
	}
	t, _, err := c.conn.commitNext(c.ctx, c.block, nil)
	if err != nil {
		c.fail(err)
		c.starved = memory.Lacking(err) && alike(c.block, func(call *request) bool { return call.access() == accessRead })
		return
	}
	c.conn.srv.served.Add(int64(1 + len(c.block))) // admit has counted the EXEC
	c.array(len(c.block))
	for i, call := range c.block {
		call.reply = c.reply
		if t.steps[i] == nil { // the bucket has just become a quorum bucket
			call.do()
		} else {
			call.encode(engine.Join(t.replies(t.steps[i])))
		}
		c.b = call.b
		call.b = nil
	}
}

package kv

import (
	"fmt"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// respTx holds the commands queued since MULTI. EXEC runs them in order. That is not atomic, but
// a reader that sees the effect of one also sees those of all before it.
type respTx struct {
	calls   []*respCall
	bytes   int    // of their arguments
	charged int    // bytes of the connection's account that calls hold
	bucket  string // that the next command will run on
	aborted bool   // one could not be queued: none is run
}

// Bounds of a transaction, which is kept until EXEC.
const (
	respTxCalls = 100_000
	respTxBytes = respMaxCommand
)

// queue queues a valid command for EXEC, and refuses any other.
func (c *respConn) queue(call *respCall) {
	call.reply = reply{b: c.out, proto: c.proto}
	for _, a := range call.args {
		c.tx.bytes += len(a)
	}
	c.tx.authorize(call)
	problem := call.problem()
	if len(c.tx.calls) == respTxCalls || c.tx.bytes > respTxBytes {
		problem = fmt.Sprintf("ERR too_large: a transaction may have %d commands and %d MiB: send several", respTxCalls, respTxBytes>>20)
	}
	if problem != "" {
		call.refuse(problem)
	} else {
		if !c.tx.aborted {
			c.tx.calls = append(c.tx.calls, call)
			c.tx.charged += call.size
			c.bytes -= call.size
		}
		call.text("QUEUED")
	}
	c.out, call.b = call.b, nil // EXEC builds a new reply
}

// endTx ends the transaction, if there is one. Its memory is released with that of the batch.
func (c *respConn) endTx() {
	if c.tx != nil {
		c.bytes += c.tx.charged
		c.tx = nil
	}
}

// refuse answers a call that cannot be run: a transaction that it belongs to is not run either.
func (c *respCall) refuse(problem string) {
	switch tx := c.conn.tx; {
	case c.cmd != nil && c.cmd.name == "exec" && (tx != nil || c.denied == nil):
		c.conn.endTx()
		problem = "EXECABORT Transaction discarded because of: " + strings.TrimPrefix(problem, "ERR ")
	case tx != nil:
		c.conn.endTx()
		c.conn.tx = &respTx{aborted: true, bucket: tx.bucket}
	}
	c.error(problem)
}

func (c *respCall) multi() {
	if c.conn.tx != nil {
		c.error("ERR MULTI calls can not be nested")
		return
	}
	c.conn.tx = &respTx{bucket: c.conn.bucket}
	c.ok()
}

func (c *respCall) discard() {
	if c.conn.tx == nil {
		c.error("ERR DISCARD without MULTI")
		return
	}
	c.conn.endTx()
	c.ok()
}

func (c *respCall) exec() {
	conn := c.conn
	tx := conn.tx
	conn.endTx()
	switch {
	case tx == nil:
		c.error("ERR EXEC without MULTI")
		return
	case tx.aborted:
		c.error("EXECABORT Transaction discarded because of previous errors.")
		return
	}
	c.array(len(tx.calls))
	conn.out = c.b
	for rest := tx.calls; len(rest) > 0; {
		n := inOrder(rest)
		conn.run(rest[:n])
		rest = rest[n:]
		conn.flushIfLong()
	}
	c.b = conn.out
}

// inOrder returns how many leading calls may run concurrently without visible reordering: those
// of the EXPIRE family, of which Django sends one per key of a set_many.
func inOrder(calls []*respCall) int {
	n := 0
	for n < min(len(calls), respBatch) && strings.Contains(calls[n].cmd.name, "expire") {
		n++
	}
	return runnable(calls[:max(n, 1)])
}

// watch refuses WATCH. EXEC cannot guarantee that a key is unchanged, so clients that relied on
// it would lose updates.
func (c *respCall) watch() {
	if c.conn.tx != nil {
		c.error("ERR WATCH inside MULTI is not allowed")
		return
	}
	c.fail(wire.Errorf(wire.NotSupported, "EXEC cannot promise yet that nobody has written a key since WATCH, so WATCH is refused"))
}

func (c *respCall) unwatch() { c.ok() }

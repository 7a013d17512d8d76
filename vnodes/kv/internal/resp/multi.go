package resp

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/kv/kvcall"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/internal/engine"
)

// multi holds the commands queued since MULTI.
type multi struct {
	calls   []*request
	bytes   int    // bytes in the arguments of calls
	charged int    // bytes of the connection's account that calls hold
	bucket  string // the bucket that the next command will run on
	aborted bool   // one could not be queued: none is run
}

// Bounds of a transaction, which is kept until EXEC.
const (
	maxTxCalls = 100_000
	MaxTxBytes = maxCommand
)

// queue queues a valid command for EXEC, and refuses any other.
func (c *conn) queue(call *request) {
	call.reply = reply{b: c.out, proto: c.proto}
	for _, a := range call.args {
		c.tx.bytes += len(a)
	}
	call.authorize(c.tx.bucket) // EXEC checks again
	c.tx.bucket = call.selects(c.tx.bucket)
	problem := call.problem()
	if problem == "" && call.cmd.data.Is(engine.Exact) {
		if err := call.checkExact(c.tx.bucket); err != nil {
			problem = call.failure(err)
		}
	}
	if len(c.tx.calls) == maxTxCalls || c.tx.bytes > MaxTxBytes {
		problem = fmt.Sprintf("ERR too_large: a transaction may have %d commands and %d MiB: send several", maxTxCalls, MaxTxBytes>>20)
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
	c.out = call.b
	call.b = nil // EXEC builds a new reply
}

// endTx ends the transaction, if there is one, and all watches. Their memory is
// released with that of the batch.
func (c *conn) endTx() {
	c.bytes += c.watched.charged
	c.watched = watchSet{}
	if c.tx != nil {
		c.bytes += c.tx.charged
		c.tx = nil
	}
}

// refuse answers a call that cannot be run: a transaction that it belongs to is not run either.
func (c *request) refuse(problem string) {
	switch tx := c.conn.tx; {
	case c.cmd != nil && c.cmd.name == "exec" && (tx != nil || c.denied == nil):
		c.conn.endTx()
		problem = "EXECABORT Transaction discarded because of: " + strings.TrimPrefix(problem, "ERR ")
	case tx != nil:
		c.conn.endTx()
		c.conn.tx = &multi{aborted: true, bucket: tx.bucket}
	}
	c.error(problem)
}

func (c *request) multi() {
	if c.conn.tx != nil {
		c.error("ERR MULTI calls can not be nested")
		return
	}
	c.conn.tx = &multi{bucket: c.conn.bucket}
	c.ok()
}

func (c *request) discard() {
	if c.conn.tx == nil {
		c.error("ERR DISCARD without MULTI")
		return
	}
	c.conn.endTx()
	c.ok()
}

// selects returns the bucket that is selected after the call, if it runs on bucket.
func (c *request) selects(bucket string) string {
	if c.cmd != nil && c.cmd.name == "select" && len(c.args) == 2 {
		if db, problem := engine.ParseDB(c.args[1]); problem == "" {
			return databases[db]
		}
	}
	return bucket
}

// watchSet holds the versions that the next EXEC depends on.
type watchSet struct {
	keys    []watchedKey
	charged int  // bytes of the connection's account that keys hold
	failed  bool // a version is unknown, so EXEC must not run
}

type watchedKey struct {
	bucket string
	codec.Watch
}

func (c *request) watch() {
	conn := c.conn
	w := &c.conn.watched
	if conn.tx != nil {
		c.error("ERR WATCH inside MULTI is not allowed")
		return
	}
	if err := c.kv().CheckPrograms(conn.bucket); err != nil {
		c.fail(err)
		return
	}
	versions, err := c.versions(slices.DeleteFunc(c.args[1:], func(key []byte) bool { return len(key) == 0 }))
	if err != nil {
		w.failed = true
		c.fail(err)
		return
	}
	w.keys = append(w.keys, versions...)
	w.charged += c.size
	conn.bytes -= c.size
	c.ok()
}

// versions reads the current version of each key.
func (c *request) versions(keys [][]byte) ([]watchedKey, error) {
	if w := &c.conn.watched; len(w.keys)+len(keys) > maxTxCalls || w.charged+c.size > MaxTxBytes {
		return nil, wire.Errorf(wire.TooLarge, "at most %d keys and %d MiB can be watched: send UNWATCH", maxTxCalls, MaxTxBytes>>20)
	}
	versions := make([]watchedKey, len(keys))
	return versions, c.each(len(keys), func(ctx context.Context, i int) error {
		r, err := c.kv().Result(ctx, c.conn.bucket, keys[i], codec.QueryStat, kvcall.Options{})
		versions[i] = watchedKey{c.conn.bucket, codec.WatchOf(keys[i], &r)}
		return err
	})
}

func (c *request) unwatch() {
	c.conn.endTx()
	c.ok()
}

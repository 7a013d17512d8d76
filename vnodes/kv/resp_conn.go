package kv

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/auth"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/internal/engine"
)

// Bounds of a group of commands that are read before the first is answered.
const (
	respBatch      = 128
	respBatchBytes = 16 << 20
	respKeepOutput = 64 << 10 // a larger output buffer is not kept
	respWritePiece = 128 << 10
	respValues     = 4 << 20 // target size, in bytes, of the values that a pipeline's GETs fetch at a time
)

// respConn is one client's connection. All fields belong to its goroutine, but
// for those that a running command reads.
type respConn struct {
	srv *respServer
	nc  net.Conn
	r   *bufio.Reader
	id  int64
	respUsage

	phase     atomic.Uint64 // counts up before and after each read: odd while waiting for input
	seenPhase uint64        // by the server's watch, which owns it and seenAt
	seenAt    time.Time

	batch []*respCall // read and not yet answered
	keys  [][]byte    // scratch buffer of getAll
	pairs []Pair      // scratch buffer of setAll
	bytes int         // charged for batch
	out   []byte      // answers not yet written

	writeBy time.Time // write deadline: between half and all of stallTimeout ahead
	atOnce  int       // GETs that are asked for at a time: fewer when their values are long

	begun bool // a command has been read in part

	proto   int     // 2 or 3; this and the fields up to session change only in a command that runs alone
	db      int     // chosen by SELECT
	bucket  string  // the bucket of db
	tx      *respTx // the open transaction, or nil
	watched respWatched
	sub     *respSubscriber // nil without subscriptions
	name    string          // from CLIENT SETNAME or HELLO
	library string          // from CLIENT SETINFO
	quit    bool            // close after the pending replies

	session *auth.Session             // the authenticated client; nil without security
	authBy  atomic.Pointer[time.Time] // when it is cut off unless it authenticates; nil if it has
}

// respCall is one command on its way.
type respCall struct {
	reply
	ctx  context.Context
	conn *respConn
	cmd  *respCommand // nil if there is none of that name
	args [][]byte     // args[0] is its name

	size    int            // bytes charged for it
	refused error          // why it was skipped instead of read; cmd and args are nil then
	denied  *wire.Error    // why the client may not run it
	put     codec.Envelope // set by isSet
}

func newRESPConn(s *respServer, nc net.Conn) *respConn {
	c := &respConn{srv: s, nc: nc, id: s.nextID.Add(1), proto: 2, bucket: codec.DefaultBucket, atOnce: respBatch}
	c.respUsage = newRESPUsage(s)
	c.r = bufio.NewReaderSize(respInput{c}, respMaxInline)
	return c
}

// respInput answers all complete commands before it reads from the connection, because a client
// may wait for the replies before it sends more.
type respInput struct{ c *respConn }

func (in respInput) Read(b []byte) (int, error) {
	if err := in.c.answer(); err != nil {
		return 0, err
	}
	for {
		if err := in.c.notify(); err != nil {
			return 0, err
		}
		if n, err := in.c.receive(b); !errors.Is(err, errWoken) {
			return n, err
		}
	}
}

var (
	errQuit = errors.New("the client has said quit")
	errHTTP = errors.New("the client speaks HTTP: a web page may be behind it")
)

// isHTTP reports whether a line is the beginning of a request that a browser sends for a page:
// its body could hold commands. Redis looks for the same two words.
func isHTTP(word []byte) bool {
	return bytes.EqualFold(word, []byte("post")) || bytes.EqualFold(word, []byte("host:"))
}

// serve is the connection's goroutine.
func (c *respConn) serve() error {
	defer c.release()
	defer c.unsubscribeAll()
	err := c.read()
	if broken, ok := errors.AsType[*errRESP](err); ok && c.answer() == nil {
		r := reply{b: c.out, proto: c.proto}
		r.error("ERR " + broken.Error())
		c.out = r.b
		_ = c.write() // the connection ends in any case
	}
	_ = c.nc.Close()
	if errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) || errors.Is(err, errQuit) {
		return nil
	}
	return err
}

func (c *respConn) read() error {
	in := respReader{r: c.r, reserve: c.reserve, release: c.requests.Shrink}
	for {
		if _, err := c.r.Peek(1); err != nil {
			return err
		}
		in.most = c.limitUnauthenticated()
		c.begun = true
		args, err := in.command()
		c.begun = false
		if err != nil {
			return err
		}
		call := &respCall{ctx: c.reads, conn: c, args: args, size: in.size, refused: in.refused}
		switch {
		case call.refused != nil:
		case len(args) == 0:
			continue
		case isHTTP(args[0]):
			return errHTTP
		default:
			call.cmd = c.srv.command(args[0])
		}
		if call.access()&respWrite != 0 {
			call.ctx = c.writes
		}
		c.batch = append(c.batch, call)
		c.bytes += call.size
		if len(c.batch) >= respBatch || c.bytes >= respBatchBytes || in.most > 0 { // an AUTH lifts the limit of the next command
			if err := c.answer(); err != nil {
				return err
			}
		}
	}
}

// answer runs the commands read so far and writes their answers, in order.
func (c *respConn) answer() error {
	rest := c.batch
	for len(rest) > 0 && !c.quit {
		if c.answerSubscribed(rest[0]) {
			rest = rest[1:]
			continue
		}
		if c.tx != nil && rest[0].access()&respNow == 0 {
			c.queue(rest[0])
			rest = rest[1:]
			continue
		}
		n := c.coalesce(rest)
		if n == 0 {
			n = runnable(rest)
			c.run(rest[:n])
		}
		c.flushIfLong()
		rest = rest[n:]
	}
	clear(c.batch)
	err := c.write()
	c.requests.Shrink(c.bytes)
	c.batch, c.bytes = c.batch[:0], 0
	if err != nil {
		return err
	}
	if c.quit {
		return errQuit
	}
	return nil
}

func (c *respConn) write() error {
	var err error
	for rest := c.out; len(rest) > 0 && err == nil; { // a piece at a time: a slow client may take long, one that reads nothing may not
		if now, wait := time.Now(), c.srv.cfg.stallTimeout; c.writeBy.Sub(now) < wait/2 { // too costly to set for each write
			c.writeBy = now.Add(wait)
			err = c.nc.SetWriteDeadline(c.writeBy)
		}
		if err == nil {
			n := 0
			n, err = c.nc.Write(rest[:min(len(rest), respWritePiece)])
			rest = rest[n:]
		}
	}
	if err != nil {
		socket.Abort(c.nc) // in the middle of an answer nothing can follow
		c.gone()
	}
	c.replies.Release()
	c.out = c.out[:0]
	if cap(c.out) > respKeepOutput {
		c.out = nil
	}
	return err
}

// runnable is how many of the calls may run at once: up to the first that must
// run alone, or that touches a key which another before it touches, unless both
// only read it.
func runnable(calls []*respCall) int {
	if len(calls) == 1 || calls[0].access()&respAlone != 0 {
		return 1
	}
	if !slices.ContainsFunc(calls, func(c *respCall) bool { return c.access() != respRead }) {
		return len(calls)
	}
	written := map[string]bool{} // keys touched so far; true if written
	for i, call := range calls {
		access := call.access()
		if access&respAlone != 0 {
			return i
		}
		for _, key := range call.keys() {
			if wrote, seen := written[string(key)]; seen && (wrote || access == respWrite) {
				return i
			}
		}
		for _, key := range call.keys() {
			written[string(key)] = access == respWrite
		}
	}
	return len(calls)
}

// run runs calls at once, waits for them and collects their answers. Plain reads and writes,
// which a pipeline mostly has, go together; each of the others has a goroutine of its own.
func (c *respConn) run(calls []*respCall) {
	c.srv.served.Add(int64(len(calls)))
	for _, call := range calls {
		call.authorize(c.bucket)
	}
	var gets, sets, others []*respCall
	switch {
	case alike(calls, (*respCall).isGet):
		c.getAll(calls, true)
		return
	case alike(calls, (*respCall).isSet):
		c.setAll(calls, true)
		return
	case len(calls) == 1:
		call := calls[0]
		call.reply = reply{b: c.out, proto: c.proto}
		call.do()
		c.out, call.b = call.b, nil
		return
	}
	var wg sync.WaitGroup
	for _, call := range calls {
		switch {
		case call.isGet():
			gets = append(gets, call)
		case call.isSet():
			sets = append(sets, call)
		default:
			others = append(others, call)
		}
	}
	for _, call := range others {
		call.proto = c.proto
		wg.Go(call.do)
	}
	if len(sets) > 0 {
		wg.Go(func() { c.setAll(sets, false) })
	}
	c.getAll(gets, false)
	wg.Wait()
	for _, call := range calls {
		c.out, call.b = append(c.out, call.b...), nil
	}
}

// othersWrite reports whether call may be pipelined with other commands that write. Some clients
// resend a whole pipeline when its first reply is TRYAGAIN.
func (c *respConn) othersWrite(call *respCall) bool {
	return c.begun || c.r.Buffered() > 0 ||
		slices.ContainsFunc(c.batch, func(other *respCall) bool { return other != call && other.access()&respWrite != 0 })
}

func alike(calls []*respCall, is func(*respCall) bool) bool {
	return !slices.ContainsFunc(calls, func(call *respCall) bool { return !is(call) })
}

// isGet reports whether the call is a well-formed GET.
func (c *respCall) isGet() bool {
	return c.cmd != nil && c.denied == nil && c.cmd.name == "get" && c.cmd.takes(len(c.args))
}

// isSet reports whether the call is a plain put, and this node need not look first at what is
// there. The value is noted in the call.
func (c *respCall) isSet() (ok bool) {
	if c.cmd == nil || c.denied != nil || !c.cmd.data.Is(engine.Writes) || c.kv().siblings(c.conn.bucket) {
		return false
	}
	c.put, ok = c.plainPut(c.args)
	return ok
}

// getAll runs GETs in groups of at least one, limited by the server's free slots and the size of
// the values. Replies go to the connection's output if direct, else into the calls.
func (c *respConn) getAll(calls []*respCall, direct bool) {
	for len(calls) > 0 {
		n := c.srv.enter(min(len(calls), c.atOnce))
		if n == 0 {
			c.stopped(calls, direct)
			return
		}
		keys := c.keys[:0]
		for _, call := range calls[:n] {
			keys = append(keys, call.args[1])
		}
		got, told := 1, 0
		c.srv.kv.GetAll(c.reads, c.bucket, keys, Options{}, func(i int, obj Object, err error) {
			if told < i || n > 1 && direct && memory.Refused(err) {
				return // it is asked for again when the replies before it are written
			}
			told++
			got += len(obj.Value)
			c.tell(calls[i], direct, func(call *respCall) {
				switch {
				case obj.Fields != nil:
					call.error(engine.WrongType)
				case err == nil:
					call.bulk(obj.Value)
				case noValue(keys[i], err):
					call.null()
				default:
					call.fail(err)
				}
			})
		})
		c.srv.leave(n)
		clear(keys)
		c.keys = keys
		c.atOnce = min(max(told*respValues/got, 1), respBatch)
		if told < n {
			c.atOnce = min(c.atOnce, max(told, 1))
			_ = c.write() // if it fails the connection is closed, and the next one fails too
		} else if direct {
			c.flushIfLong()
		}
		calls = calls[told:]
	}
}

// setAll is getAll for SETs.
func (c *respConn) setAll(calls []*respCall, direct bool) {
	for len(calls) > 0 {
		n := c.srv.enter(len(calls))
		if n == 0 {
			c.stopped(calls, direct)
			return
		}
		pairs := c.pairs[:0]
		for _, call := range calls[:n] {
			pairs = append(pairs, Pair{Key: call.args[1], Value: call.put.Value, Expires: codec.ExpiryTime(call.put.Expires)})
		}
		c.srv.kv.PutAll(c.srv.ctx, c.bucket, pairs, Options{}, func(i int, err error) {
			c.tell(calls[i], direct, func(call *respCall) {
				if err != nil {
					call.fail(err)
				} else {
					call.ok()
				}
			})
		})
		c.srv.leave(n)
		clear(pairs)
		c.pairs = pairs
		calls = calls[n:]
	}
}

// stopped answers calls that are not run because the server stops.
func (c *respConn) stopped(calls []*respCall, direct bool) {
	for _, call := range calls {
		c.tell(call, direct, func(call *respCall) { call.fail(errRESPStops) })
	}
}

// tell runs answer to encode call's reply: into the connection's output if direct, else into the call.
func (c *respConn) tell(call *respCall, direct bool, answer func(*respCall)) {
	call.proto = c.proto
	if direct {
		call.b = c.out
	}
	answer(call)
	if direct {
		c.out, call.b = call.b, nil
	}
}

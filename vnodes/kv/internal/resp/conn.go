package resp

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"hash/maphash"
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
)

// Bounds of a group of commands that are read before the first is answered.
const (
	MaxBatch     = 128
	batchBytes   = 16 << 20
	keepOutput   = 64 << 10 // a larger output buffer is not kept
	writePiece   = 128 << 10
	accessValues = 4 << 20 // target size, in bytes, of the values that a pipeline's GETs fetch at a time
)

// conn is one client's connection. All fields belong to its goroutine, but
// for those that a running command reads.
type conn struct {
	srv *server
	nc  net.Conn
	r   *bufio.Reader
	id  int64

	slot     *socket.Slot
	requests *memory.Account // commands that are being read, wait in the batch or are queued for EXEC
	replies  *memory.Account // values and keys that were fetched and are not written yet
	writes   context.Context // of commands that write, which finish even if the client has gone
	reads    context.Context // of commands that only read; it ends when the client has gone
	gone     context.CancelFunc

	phase     atomic.Uint64 // counts up before and after each read: odd while waiting for input
	seenPhase uint64        // the phase that the server's watch saw last; the watch owns it and seenAt
	seenAt    time.Time

	batch      []*request  // read and not yet answered
	gets, sets []wire.Call // scratch buffers of getAll and setAll
	bytes      int         // charged for batch
	out        []byte      // answers not yet written

	writeBy time.Time // write deadline: between half and all of stallTimeout ahead
	atOnce  int       // reads that are asked for at a time: fewer when their values are long

	begun bool // a command has been read in part

	proto   int    // 2 or 3; this and the fields up to session change only in a command that runs alone
	db      int    // chosen by SELECT
	bucket  string // the bucket of db
	tx      *multi // the open transaction, or nil
	watched watchSet
	sub     *subscriber // nil without subscriptions
	name    string      // from CLIENT SETNAME or HELLO
	library string      // from CLIENT SETINFO
	quit    bool        // close after the pending replies

	session *auth.Session             // the authenticated client; nil without security
	authBy  atomic.Pointer[time.Time] // when it is disconnected unless it authenticates; nil if it has
}

// request is one command on its way.
type request struct {
	reply
	ctx  context.Context
	conn *conn
	cmd  *command // nil if there is none of that name
	args [][]byte // args[0] is its name

	size    int            // bytes charged for it
	refused error          // why it was skipped instead of read; cmd and args are nil then
	denied  *wire.Error    // why the client may not run it
	put     codec.Envelope // what a blind write stores; set by isSet
	blind   bool           // it writes without reading; set by isSet
	starved bool           // it is a read that has failed for lack of memory
	cached  bool           // it is an EVAL of a script that the node has; set by nextUnit
	block   []*request     // the commands between MULTI and EXEC, if it stands for all of those; see blocks.go

	buffer   buffer // holds a short command
	reusable bool   // it is answered, and nothing refers to its arguments
}

// calls holds zero calls for reuse.
var calls = sync.Pool{New: func() any { return new(request) }}

func newConn(s *server, nc net.Conn) *conn {
	c := &conn{srv: s, nc: nc, id: s.nextID.Add(1), proto: 2, bucket: codec.DefaultBucket, atOnce: MaxBatch}
	c.requests = memory.NewAccount(s.cfg.Budget)
	c.replies = memory.NewAccount(s.cfg.Budget)
	c.writes = memory.WithAccount(s.ctx, c.replies)
	c.reads, c.gone = context.WithCancel(c.writes)
	c.r = bufio.NewReaderSize(connInput{c}, MaxInline)
	return c
}

// connInput answers all complete commands before it reads from the connection, because a client
// may wait for the replies before it sends more.
type connInput struct{ c *conn }

func (in connInput) Read(b []byte) (int, error) {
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
func (c *conn) serve() error {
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

func (c *conn) read() error {
	in := reader{r: c.r, reserve: c.reserve, release: c.requests.Shrink}
	for {
		if _, err := c.r.Peek(1); err != nil {
			return err
		}
		in.most = c.limitUnauthenticated()
		c.begun = true
		call := calls.Get().(*request)
		args, err := in.command(&call.buffer)
		c.begun = false
		if err != nil {
			return err
		}
		call.ctx = c.reads
		call.conn = c
		call.args = args
		call.size = in.size
		call.refused = in.refused
		switch {
		case call.refused != nil:
		case len(args) == 0:
			continue
		case isHTTP(args[0]):
			return errHTTP
		default:
			call.cmd = c.srv.command(args[0])
		}
		if call.access()&accessWrite != 0 {
			call.ctx = c.writes
		}
		c.batch = append(c.batch, call)
		c.bytes += call.size
		if len(c.batch) >= MaxBatch || c.bytes >= batchBytes || in.most > 0 { // an AUTH lifts the limit of the next command
			if err := c.answer(); err != nil {
				return err
			}
		}
	}
}

// answer runs the commands read so far and writes their answers, in order.
func (c *conn) answer() error {
	rest := c.batch
	for len(rest) > 0 && !c.quit {
		n := 1
		switch {
		case c.restricts(rest[0]):
			c.answerSubscribed(rest[0])
		case c.tx != nil && rest[0].access()&accessNow == 0:
			c.queue(rest[0])
		default:
			n = c.runLeading(rest)
			c.flushIfLong()
		}
		rest = rest[n:]
	}
	for _, call := range c.batch {
		if call.reusable {
			*call = request{}
			calls.Put(call)
		}
	}
	clear(c.batch)
	err := c.write()
	c.requests.Shrink(c.bytes)
	c.batch = c.batch[:0]
	c.bytes = 0
	if err == nil && c.quit {
		return errQuit
	}
	return err
}

func (c *conn) write() error {
	var err error
	for rest := c.out; len(rest) > 0 && err == nil; { // a piece at a time: a slow client may take long, one that reads nothing may not
		if now, wait := time.Now(), c.srv.cfg.StallTimeout; c.writeBy.Sub(now) < wait/2 { // too costly to set for each write
			c.writeBy = now.Add(wait)
			err = c.nc.SetWriteDeadline(c.writeBy)
		}
		if err == nil {
			n := 0
			n, err = c.nc.Write(rest[:min(len(rest), writePiece)])
			rest = rest[n:]
		}
	}
	if err != nil {
		socket.Abort(c.nc) // in the middle of an answer nothing can follow
		c.gone()
	}
	c.replies.Release()
	c.out = c.out[:0]
	if cap(c.out) > keepOutput {
		c.out = nil
	}
	return err
}

// runnable is how many of the calls may run at once: up to the first that must
// run alone, or that touches a key which another before it touches, unless both
// only read it.
func runnable(calls []*request) int {
	if len(calls) == 1 || calls[0].access()&accessAlone != 0 {
		return 1
	}
	if !slices.ContainsFunc(calls, func(c *request) bool { return c.access() != accessRead }) {
		return len(calls)
	}
	written := make(map[uint64]bool, len(calls)) // by the hashes of the keys touched so far; a collision only ends the run
	for i, call := range calls {
		access := call.access()
		keys := call.keys()
		if access&accessAlone != 0 {
			return i
		}
		for _, key := range keys {
			if wrote, seen := written[maphash.Bytes(keySeed, key)]; seen && (wrote || access == accessWrite) {
				return i
			}
		}
		for _, key := range keys {
			written[maphash.Bytes(keySeed, key)] = access == accessWrite
		}
	}
	return len(calls)
}

var keySeed = maphash.MakeSeed()

// admit counts calls, and notes in each whether the client may run it.
func (c *conn) admit(calls []*request) {
	c.srv.served.Add(int64(len(calls)))
	for _, call := range calls {
		call.authorize(c.bucket)
	}
}

// run runs calls at once, waits for them and collects their answers.
func (c *conn) run(calls []*request) {
	c.admit(calls)
	switch {
	case alike(calls, (*request).isGet):
		c.getAll(calls, true)
	case alike(calls, (*request).isSet):
		c.setAll(calls, true)
	case len(calls) == 1:
		c.tell(calls[0], true, (*request).do)
	default:
		c.runTogether(calls)
		c.collect(calls)
	}
}

// othersWrite reports whether call may be pipelined with other commands that write. Some clients
// resend a whole pipeline when its first reply is TRYAGAIN.
func (c *conn) othersWrite(call *request) bool {
	return c.begun || c.r.Buffered() > 0 ||
		slices.ContainsFunc(c.batch, func(other *request) bool { return other != call && other.access()&accessWrite != 0 })
}

func alike(calls []*request, is func(*request) bool) bool {
	return !slices.ContainsFunc(calls, func(call *request) bool { return !is(call) })
}

// stopped answers calls that are not run because the server stops.
func (c *conn) stopped(calls []*request, direct bool) {
	for _, call := range calls {
		c.tell(call, direct, func(call *request) { call.fail(errRESPStops) })
	}
}

// tell runs answer to encode call's reply: into the connection's output if direct, else into the call.
func (c *conn) tell(call *request, direct bool, answer func(*request)) {
	call.proto = c.proto
	if direct {
		call.b = c.out
	}
	answer(call)
	if direct {
		c.out = call.b
		call.b = nil
	}
}

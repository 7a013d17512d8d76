package main

// A TCP front for dragonboat and bbolt, which are libraries. As with Ringcore's client, callers
// share a connection to each node, replies come in any order, and waiting frames share a write.

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"runtime"
	"sync"
)

// frame is a request or a reply. Its header is the id, the status and the body's length, 4 bytes each.
type frame struct {
	id, status uint32
	body       []byte
}

const (
	headerSize   = 12
	statusFailed = 1 // the body is an error's text
)

// frameConn sends and receives frames.
type frameConn struct {
	conn net.Conn
	wake chan struct{} // out has frames
	done chan struct{} // closed when reading has ended

	mu  sync.Mutex
	out []byte
}

func newFrameConn(conn net.Conn) *frameConn {
	return &frameConn{conn: conn, wake: make(chan struct{}, 1), done: make(chan struct{})}
}

func (c *frameConn) send(f frame) {
	c.mu.Lock()
	for _, field := range [...]uint32{f.id, f.status, uint32(len(f.body))} {
		c.out = binary.BigEndian.AppendUint32(c.out, field)
	}
	c.out = append(c.out, f.body...)
	c.mu.Unlock()
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// run writes what is sent and passes what arrives to receive, until the connection ends.
func (c *frameConn) run(receive func(frame)) {
	var writer sync.WaitGroup
	writer.Go(c.writeLoop)
	defer writer.Wait()
	defer c.conn.Close()
	defer close(c.done)
	in, header := bufio.NewReaderSize(c.conn, 64<<10), make([]byte, headerSize)
	field := func(i int) uint32 { return binary.BigEndian.Uint32(header[4*i:]) }
	for {
		if _, err := io.ReadFull(in, header); err != nil {
			return
		}
		f := frame{id: field(0), status: field(1), body: make([]byte, field(2))}
		if _, err := io.ReadFull(in, f.body); err != nil {
			return
		}
		receive(f)
	}
}

func (c *frameConn) writeLoop() {
	defer c.conn.Close()
	var batch []byte
	for {
		select {
		case <-c.wake:
		case <-c.done:
			return
		}
		runtime.Gosched() // runnable senders join this batch
		c.mu.Lock()
		batch, c.out = c.out, batch[:0]
		c.mu.Unlock()
		if len(batch) == 0 {
			continue
		}
		if _, err := c.conn.Write(batch); err != nil {
			return
		}
	}
}

// serveRPC answers requests concurrently until ctx ends. Workers are reused, so their stacks grow once.
func serveRPC(ctx context.Context, addr string, handle func(request []byte) ([]byte, error)) error {
	return serveTCP(ctx, addr, func(conn net.Conn) {
		c, requests := newFrameConn(conn), make(chan frame)
		work := func(f frame) {
			for ok := true; ok; f, ok = <-requests {
				var err error
				if f.body, err = handle(f.body); err != nil {
					f.status, f.body = statusFailed, []byte(err.Error())
				}
				c.send(f)
			}
		}
		var workers sync.WaitGroup
		c.run(func(f frame) {
			select {
			case requests <- f:
			default:
				workers.Go(func() { work(f) })
			}
		})
		close(requests)
		workers.Wait()
	})
}

// rpcClient is a connection that many callers share.
type rpcClient struct {
	frames *frameConn
	reader sync.WaitGroup

	mu      sync.Mutex
	lastID  uint32
	pending map[uint32]chan frame
}

func dialRPC(addr string) (*rpcClient, error) {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return nil, err
	}
	c := &rpcClient{frames: newFrameConn(conn), pending: map[uint32]chan frame{}}
	c.reader.Go(func() { c.frames.run(c.deliver) })
	return c, nil
}

func (c *rpcClient) deliver(f frame) {
	c.mu.Lock()
	reply := c.pending[f.id]
	delete(c.pending, f.id)
	c.mu.Unlock()
	reply <- f
}

func (c *rpcClient) call(ctx context.Context, request []byte) ([]byte, error) {
	reply := make(chan frame, 1)
	c.mu.Lock()
	c.lastID++
	id := c.lastID
	c.pending[id] = reply
	c.mu.Unlock()
	c.frames.send(frame{id: id, body: request})
	select {
	case f := <-reply:
		if f.status == statusFailed {
			return nil, errors.New(string(f.body))
		}
		return f.body, nil
	case <-c.frames.done:
		return nil, net.ErrClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (c *rpcClient) close() {
	c.frames.conn.Close()
	c.reader.Wait()
}

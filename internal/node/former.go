package node

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane"
)

// Times of a node that has been started at another address than before.
const (
	formerAfter = time.Second      // others are given, to be found without
	formerFor   = time.Minute      // others have, to be started and to ask
	lostAfter   = 20 * time.Second // until the log says that no other member was found
)

// formerListeners are where the others knew this node before it was started at another address.
// While some of them are missing it listens there too: if all have moved, they ask for each
// other where nobody is.
type formerListeners struct {
	begun time.Time
	told  bool // that no other member was found

	mu    sync.Mutex // held for a few instructions
	addrs []string   // to listen at
	open  map[string]net.Listener
	wg    sync.WaitGroup // a goroutine for each of open
}

// rememberFormer finds out where the node was, before it notes where it is.
func (c *core) rememberFormer() {
	f := &c.book.former
	f.mu.Lock()
	if was, ok := c.book.get(c.self.ID); ok { // perhaps it has never been committed
		f.addrs = append(f.addrs, was.Addr)
	}
	if m, ok := c.meta.State().Member(c.self.ID); ok && !slices.Contains(f.addrs, m.Addr) {
		f.addrs = append(f.addrs, m.Addr)
	}
	f.addrs = slices.DeleteFunc(f.addrs, func(addr string) bool {
		return addr == c.self.Addr || !c.n.cfg.Insecure && c.n.tls == nil && !loopback(addr)
	})
	f.mu.Unlock()
	c.book.put(c.introduction())
}

// tendFormer opens and closes the former listeners.
func (c *core) tendFormer(missing bool) {
	f := &c.book.former
	switch age := time.Since(f.begun); {
	case !missing || age > formerFor:
		f.close()
	case age > formerAfter:
		f.mu.Lock()
		addrs := slices.Clone(f.addrs)
		f.mu.Unlock()
		for _, addr := range addrs {
			c.openFormer(addr)
		}
	}
}

// openFormer listens at addr, if it is still this machine's and nobody else does.
func (c *core) openFormer(addr string) {
	f := &c.book.former
	f.mu.Lock()
	_, is := f.open[addr]
	f.mu.Unlock()
	if is {
		return
	}
	ctx, cancel := context.WithTimeout(c.ctx, time.Second)
	defer cancel()
	var lc net.ListenConfig
	ln, err := lc.Listen(ctx, "tcp", addr)
	if err != nil {
		return
	}
	ln = c.n.tls.listener(ln, dataplane.PlainRefusal())
	c.n.log.Info("other members are missing: listening where this node was before, too", "addr", addr)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.open[addr] = ln
	f.wg.Go(func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			c.server.ServeConn(conn)
		}
	})
}

// vacate gives addr up, for a member that is to listen there itself.
func (f *formerListeners) vacate(addr string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if ln, ok := f.open[addr]; ok {
		_ = ln.Close()
		delete(f.open, addr)
		f.addrs = slices.DeleteFunc(f.addrs, func(a string) bool { return a == addr })
	}
}

// close gives all of them up. It may be called again.
func (f *formerListeners) close() {
	f.mu.Lock()
	for addr, ln := range f.open {
		_ = ln.Close()
		delete(f.open, addr)
	}
	f.mu.Unlock()
	f.wg.Wait()
}

// tellLost has the log say once that the node is alone.
func (c *core) tellLost() {
	if why := c.view.Isolated(); why != "" && time.Since(c.book.former.begun) > lostAfter && !c.book.former.told {
		c.book.former.told = true
		c.n.log.Warn(why)
	}
}

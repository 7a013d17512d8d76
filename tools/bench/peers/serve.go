package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
)

// peer is a system that this program serves itself.
type peer struct {
	serve   func(context.Context, *node) error
	connect func(ctx context.Context, c *cluster, ports []int) error // sets c.target and c.close
}

// peers includes the Raft systems if the build tag raft is set. They take minutes to compile.
var peers = map[string]peer{"bbolt": {serve: serveBolt}}

// node is one process of a system that is a Go module.
type node struct {
	number int   // 0 to 2
	ports  []int // of all nodes, first the first of each, then the second …
	dir    string
}

// serve runs one node until ctx ends.
func serve(ctx context.Context, args []string) error {
	if len(args) == 0 {
		return errors.New("serve what?")
	}
	n := &node{}
	fs := flag.NewFlagSet("serve", flag.ContinueOnError)
	fs.IntVar(&n.number, "node", 0, "0, 1 or 2")
	ports := fs.String("ports", "", "of all nodes")
	fs.StringVar(&n.dir, "dir", "data", "folder for the data")
	if err := fs.Parse(args[1:]); err != nil {
		return err
	}
	for s := range strings.SplitSeq(*ports, ",") {
		port, err := strconv.Atoi(s)
		if err != nil {
			return fmt.Errorf("--ports %q: %w", *ports, err)
		}
		n.ports = append(n.ports, port)
	}
	p, ok := peers[args[0]]
	if !ok {
		return fmt.Errorf("there is no server %q", args[0])
	}
	return p.serve(ctx, n)
}

// serving says that the node serves, and waits for the end.
func serving(ctx context.Context) {
	fmt.Println("ready")
	<-ctx.Done()
}

// serveTCP runs handle for each connection until ctx ends.
func serveTCP(ctx context.Context, addr string, handle func(net.Conn)) error {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	var conns sync.WaitGroup
	conns.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			conns.Go(func() {
				defer c.Close()
				stop := context.AfterFunc(ctx, func() { c.Close() })
				defer stop()
				handle(c)
			})
		}
	})
	serving(ctx)
	err = l.Close()
	conns.Wait()
	return err
}

// startPeer starts the nodes of a peer together, since some are ready only when they have met.
func (c *cluster) startPeer(ctx context.Context, prefix []string, name string, nodes int, ports []int) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	var list []string
	for _, p := range ports {
		list = append(list, strconv.Itoa(p))
	}
	for i := range nodes {
		if err := c.start(append(prefix, self, "serve", name, "--node", strconv.Itoa(i), "--ports", strings.Join(list, ","))...); err != nil {
			return err
		}
	}
	for _, p := range c.procs {
		if err := p.AwaitReady(ctx); err != nil {
			return err
		}
	}
	return nil
}

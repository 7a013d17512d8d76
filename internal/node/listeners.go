package node

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/httpguard"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// listeners are the HTTP, RESP and gossip ports.
type listeners struct {
	httpLn, respLn net.Listener
	gossipLn       net.Listener                    // keeps gossip's port until gossip listens itself
	api            func() httpAPI                  // also without an HTTP port, for a program's server
	guard          atomic.Pointer[httpguard.Guard] // of api; nil until that is used
	http           *admin.Server
	respDone       chan struct{} // closed when the RESP server has stopped; nil if there is none
}

// listen opens the addresses that n.cfg asks for, and notes there which they are.
func (l *listeners) listen(ctx context.Context, n *Node) (err error) {
	cfg := &n.cfg
	if cfg.HTTPAddr != off {
		if l.httpLn, err = n.listen(ctx, cfg.HTTPAddr); err != nil {
			return err
		}
		cfg.HTTPAddr = l.httpLn.Addr().String()
	}
	if cfg.WithoutKV {
		cfg.RESPAddr = off
	}
	if cfg.RESPAddr != off {
		if l.respLn, err = n.listen(ctx, cfg.RESPAddr); err != nil {
			return err
		}
		cfg.RESPAddr = l.respLn.Addr().String()
	}
	if l.gossipLn, err = n.listen(ctx, cfg.GossipAddr); err != nil {
		return err
	}
	cfg.GossipAddr = l.gossipLn.Addr().String()
	return nil
}

// freeGossip releases the reserved gossip port so that gossip can bind it. It is idempotent.
func (l *listeners) freeGossip() error {
	if l.gossipLn == nil {
		return nil
	}
	return ignoreClosed(l.gossipLn.Close())
}

// serve starts the HTTP and RESP servers.
func (l *listeners) serve(n *Node) {
	store := n.KV()
	l.api = sync.OnceValue(n.newAPI)
	if l.httpLn != nil {
		l.http = admin.Serve(n.tls.httpListener(l.httpLn, admin.PlainRefusal()), admin.AllowOrigins(l.api(), n.cfg.HTTPOrigins), n.log)
	}
	if l.respLn != nil {
		done := make(chan struct{})
		l.respDone = done
		cfg := kv.RESPConfig{Version: Version(), Info: n.respInfo, Auth: n.guard, Budget: n.budget, Logger: n.log, Off: n.env.Off}
		n.tasks.Go(func() {
			defer close(done)
			if err := kv.ServeRESP(n.ctx, n.tls.listener(l.respLn, []byte(respPlainRefusal)), store, cfg); err != nil {
				n.log.Error("resp server stopped", "err", err)
			}
		})
	}
}

func (n *Node) newAPI() httpAPI {
	var kvHandler http.Handler
	if store := n.KV(); store != nil {
		kvHandler = store.HTTPHandler()
	}
	h := admin.Handler(n.operator, kvHandler, admin.Options{
		Pprof:      loopback(n.cfg.HTTPAddr),
		Loopback:   loopback(n.cfg.HTTPAddr),
		Auth:       n.guard,
		Hosts:      n.cfg.HTTPHosts,
		Advertised: n.cfg.advertised(n.cfg.HTTPAddr),
	}).(httpAPI)
	n.listeners.guard.Store(h.Guard())
	return h
}

// HandlerOptions gives admin.Handler the parts of the node, also where a program calls that itself.
func (o *operator) HandlerOptions() admin.Options {
	n := o.owner
	opts := admin.Options{Gateway: n.gateway, Services: o, Logger: n.log, Tracer: n.cfg.Tracer, Budget: n.budget}
	if store := n.KV(); store != nil {
		opts.Watch = store.Watch
	}
	return opts
}

// close stops the listeners and waits for their servers.
func (l *listeners) close() error {
	errs := []error{l.freeGossip()}
	switch {
	case l.http != nil:
		errs = append(errs, l.http.Close())
	case l.httpLn != nil:
		errs = append(errs, l.httpLn.Close())
	}
	switch {
	case l.respDone != nil:
		<-l.respDone // the node's context has ended
	case l.respLn != nil:
		errs = append(errs, l.respLn.Close())
	}
	return errors.Join(errs...)
}

// respInfo returns the node's fields for the RESP INFO command.
func (n *Node) respInfo() []kv.InfoField {
	i := n.Info()
	fields := []kv.InfoField{{Name: "node_name", Value: i.Name}, {Name: "node_id", Value: string(i.ID)}}
	if c := n.core.Load(); c != nil {
		fields = append(fields, kv.InfoField{Name: "cluster_id", Value: c.clusterID})
	}
	return fields
}

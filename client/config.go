package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Trace names a span as W3C trace context does; ParseTrace reads it from a traceparent header. See [wire.Trace].
type Trace = wire.Trace

// ParseTrace reads the HTTP header traceparent; nil if it is not well-formed.
func ParseTrace(traceparent string) *Trace { return wire.ParseTrace(traceparent) }

// Config says how a Client finds its cluster. Only Addrs is required.
type Config struct {
	Addrs       []string      // the --addr (host:port) of some nodes; one is enough, since the client learns the others
	ClusterID   string        // the only cluster to talk to; if empty, that of the first node that answers
	Timeout     time.Duration // default timeout of a request; if zero, 5 s or 64 round trips to the farthest node, whichever is longer
	DialTimeout time.Duration // for connecting and the handshake; 1 s if zero. The handshake gets more time if the node is far away
	Logger      *slog.Logger  // slog.Default() if nil
	// NoBackoff makes a request return ErrOverload as soon as a node refuses it for overload.
	//
	// By default, the client retries a request that was refused for overload, with exponential backoff and jitter. It
	// stops retrying 2 s before the request's deadline, or after half of the request's time if that is later. For example,
	// a request with a timeout of 5 s is retried for 3 s, and one with 2 s for 1 s. The client stops early because a try
	// that timed out would leave it unknown whether the command has run.
	//
	// Once a request has run out of time for these retries, the client sheds load for the next five seconds. During that
	// time, at most 1,024 requests may be waiting for a retry. Any further request that a node refuses returns ErrOverload
	// at once.
	NoBackoff bool

	// Trace returns the parent span of a request, given its context. A request is not traced if the result is nil or not
	// sampled. Most programs set Tracer instead.
	Trace func(ctx context.Context) *Trace
	// Tracer, such as ringcoreotel.Tracer(provider), gives each call or batch a client span, under the span of its
	// context. The nodes continue that trace. Tracer is ignored if Trace is set.
	Tracer wire.Tracer

	// TLS secures every connection; see LoadTLS. Without a ServerName each node's certificate
	// must be valid for the host at which it is dialled. Plain text if nil.
	TLS *tls.Config
	// Token authenticates the client, as an alternative to a client certificate. "ringcore user add" prints a token. The
	// token is sent only over TLS.
	Token string

	// Dial connects to a node; TCP if nil.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
}

const (
	defaultTimeout      = 5 * time.Second
	defaultDialTimeout  = time.Second
	defaultCoverTimeout = time.Minute
)

func (c Config) withDefaults() (Config, error) {
	if len(c.Addrs) == 0 {
		return c, errors.New("client: Config.Addrs is empty: name the address of a member")
	}
	c.Addrs = slices.Clone(c.Addrs)
	c.Token = strings.TrimSpace(c.Token) // a file's line end
	if c.Timeout <= 0 {
		c.Timeout = defaultTimeout
	}
	if c.DialTimeout <= 0 {
		c.DialTimeout = defaultDialTimeout
	}
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	if c.TLS != nil && c.TLS.ClientSessionCache == nil {
		c.TLS = c.TLS.Clone()
		c.TLS.ClientSessionCache = tls.NewLRUClientSessionCache(0)
	}
	if c.Dial == nil {
		for _, addr := range c.Addrs { // a custom Dial may use another address syntax
			if err := wire.CheckAddr(addr); err != nil {
				return c, fmt.Errorf("client: Config.Addrs: %w", err)
			}
		}
		c.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			var d net.Dialer
			return d.DialContext(ctx, "tcp", addr)
		}
	}
	return c, nil
}

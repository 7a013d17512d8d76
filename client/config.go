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
	Addrs       []string      // host:port of the --addr of any members, one is enough
	ClusterID   string        // refuse any other cluster; that of the first node reached if empty
	Timeout     time.Duration // default timeout of a request; if zero, 5 s or 64 round trips to the farthest node, whichever is longer
	DialTimeout time.Duration // for connecting and the handshake, which gets longer if the node is far away; 1 s if zero
	Logger      *slog.Logger  // slog.Default() if nil
	// NoBackoff returns ErrOverload at once. By default an overloaded request is retried with exponential backoff
	// and jitter, until 2 s or half of its time are left. While requests run out of time in that way, only 1,024
	// back off at a time, and further ones fail at once.
	NoBackoff bool

	// Trace returns the parent span of a request, given its context. A request is not traced if the result is
	// nil or not sampled.
	Trace func(ctx context.Context) *Trace
	// Tracer, such as ringcoreotel.Tracer(provider), is used if Trace is nil. Each call or batch gets a client span under
	// the span of its context, and the nodes continue that trace.
	Tracer wire.Tracer

	// TLS secures every connection; see LoadTLS. Without a ServerName each node's certificate
	// must be valid for the host at which it is dialled. Plain text if nil.
	TLS *tls.Config
	// Token authenticates the client, instead of a certificate in TLS. "ringcore user add"
	// prints it. It is sent only over TLS.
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

package client

import (
	"context"
	"crypto/tls"
	"net"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/internal/certs"
)

// LoadTLS builds a value for Config.TLS from a directory written by "ringcore certs". It reads ca.crt and, if they
// exist, client.crt and client.key (or tls.crt and tls.key). A renewed client certificate is picked up
// automatically; ca.crt is read only once.
func LoadTLS(certsDir string) (*tls.Config, error) { return certs.ClientConfig(certsDir) }

// secure adds TLS to a connection to addr, if c asks for it.
func (c *Config) secure(ctx context.Context, nc net.Conn, addr string) (net.Conn, error) {
	if c.TLS == nil {
		return socket.Direct(nc), nil
	}
	cfg := c.TLS.Clone()
	cfg.MinVersion = tls.VersionTLS13
	cfg.DynamicRecordSizingDisabled = true
	cfg.ClientSessionCache = nodeSessions{cfg.ClientSessionCache, addr}
	if host, _, err := net.SplitHostPort(addr); err == nil && cfg.ServerName == "" {
		cfg.ServerName = host
	}
	return socket.ClientTLS(ctx, nc, cfg)
}

// nodeSessions keeps TLS sessions by address. crypto/tls keeps them by host, which several
// nodes may share.
type nodeSessions struct {
	cache tls.ClientSessionCache
	addr  string
}

func (s nodeSessions) Get(string) (*tls.ClientSessionState, bool)  { return s.cache.Get(s.addr) }
func (s nodeSessions) Put(_ string, state *tls.ClientSessionState) { s.cache.Put(s.addr, state) }

package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/internal/certs"
	"github.com/ringcore/ringcore/internal/system"
	"github.com/ringcore/ringcore/internal/view"
)

// reloadEvery is how often the certificate files are read.
const reloadEvery = 500 * time.Millisecond

// respPlainRefusal answers a Redis client that comes without TLS.
const respPlainRefusal = "-ERR this port needs TLS: redis-cli --tls --cacert ca.crt\r\n"

// nodeTLS is the TLS of a node's listeners and connections. A node without certificates has a
// nil one, on which listener and trust may be called.
type nodeTLS struct {
	files      *certs.Node
	allowPlain bool
	log        *slog.Logger
	logRate    *rate.Limiter // refusals are rate-limited, since anyone can cause them

	full, resumed, failed atomic.Int64 // accepted handshakes
}

// loadTLS reads the certificates, if the node is to have any. A node that has had some does not
// go back to plain text because a flag was forgotten.
func (n *Node) loadTLS(ctx context.Context) error {
	if err := n.enroll(ctx); err != nil {
		return err
	}
	dir := n.cfg.CertsDir
	if dir == "" && n.id.CertsDir != "" && !n.cfg.Insecure {
		return fmt.Errorf("this node last ran with TLS: start it with --certs-dir %s again, or with --insecure to go back to plain text", n.id.CertsDir)
	}
	if dir != "" {
		files, err := certs.Load(dir, n.cfg.advertisedHost(n.cfg.Addr))
		if err != nil {
			return err
		}
		n.tls = &nodeTLS{files: files, allowPlain: n.cfg.Insecure, log: n.log, logRate: rate.NewLimiter(rate.Every(10*time.Second), 10)}
		n.tasks.Go(n.reloadCerts)
		if dir, err = filepath.Abs(dir); err != nil {
			return err
		}
	}
	if dir == n.id.CertsDir {
		return nil
	}
	n.id.CertsDir = dir
	return n.dir.save(n.id)
}

// boundTo records the address that the listener is bound to. The node advertises that IP address,
// unless its certificate covers only the host name.
func (n *Node) boundTo(addr string) {
	if n.tls != nil && certs.Covers(n.tls.files.Leaf(), n.cfg.advertisedHost(addr)) != nil {
		n.cfg.Advertise = n.cfg.advertisedHost(n.cfg.Addr)
	}
	n.cfg.Addr = addr
}

// advertisedHost is the host by which others reach what listens on addr.
func (c *Config) advertisedHost(addr string) string {
	if hostOf(addr) == "" {
		addr = "0.0.0.0" + addr
	}
	return hostOf(c.advertised(addr))
}

func hostOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr)
	return host
}

// reloadCerts follows the files until the node closes, and logs each new warning once.
func (n *Node) reloadCerts() {
	logged := make(map[string]bool)
	for system.Sleep(n.ctx, reloadEvery) {
		if changed, _ := n.tls.files.Reload(); changed { // the error is among the warnings
			n.log.Info("certificates reloaded", "expires", n.tls.files.Leaf().NotAfter)
		}
		now := make(map[string]bool)
		for _, w := range n.tls.status().Warnings() {
			if now[w] = true; !logged[w] {
				n.log.Warn("TLS needs attention", "err", w)
			}
		}
		logged = now
	}
}

// listener is ln with TLS. refusal is what callers in plain text are told.
func (t *nodeTLS) listener(ln net.Listener, refusal []byte) net.Listener {
	if t == nil {
		return ln
	}
	return &socket.TLSListener{Listener: ln, Config: t.files.Server, AllowPlain: t.allowPlain, Refusal: refusal, Done: t.count}
}

func (t *nodeTLS) count(peer net.Addr, state *tls.ConnectionState, err error) {
	switch {
	case err != nil:
		t.failed.Add(1)
		if !errors.Is(err, io.EOF) { // else the caller has given up
			t.refused(peer.String(), err)
		}
	case state.DidResume:
		t.resumed.Add(1)
	default:
		t.full.Add(1)
	}
}

func (t *nodeTLS) refused(addr string, err error) {
	if t.logRate.Allow() {
		t.log.Warn("connection not authenticated", "addr", addr, "err", fmt.Sprintf("%.500s", err))
	}
}

// trust accepts any node of the authority. A core adds the check against its ring.
func (t *nodeTLS) trust() *dataplane.Trust {
	if t == nil {
		return nil
	}
	return &dataplane.Trust{Config: t.files.Dial, AllowPlain: t.allowPlain, Refused: t.refused}
}

// scheme begins the URLs of the HTTP API.
func (c *Config) scheme() string {
	if c.CertsDir != "" {
		return "https://"
	}
	return "http://"
}

func (t *nodeTLS) status() view.TLS {
	return view.TLS{
		AllowPlain: t.allowPlain, ReloadErr: t.files.Err(), Expiries: t.files.Expiries(time.Now()),
		Handshakes: map[string]int64{"full": t.full.Load(), "resumed": t.resumed.Load(), "failed": t.failed.Load()},
	}
}

// lastTrust loads the certificates of the node's last start. Without them, recovery would mistake
// running members for lost ones.
func (id *identity) lastTrust() (*dataplane.Trust, error) {
	if id.CertsDir == "" {
		return nil, nil
	}
	files, err := certs.Load(id.CertsDir)
	if err != nil {
		return nil, fmt.Errorf("asking the other members needs the node's certificates, where it last had them: %w", err)
	}
	return &dataplane.Trust{Config: files.Dial, AllowPlain: true}, nil // an answer can only prevent a recovery
}

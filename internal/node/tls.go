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
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/certs"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata"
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
			now[w] = true
			if !logged[w] {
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

// httpListener is listener for the HTTP port.
func (t *nodeTLS) httpListener(ln net.Listener, refusal []byte) net.Listener {
	if t == nil {
		return ln
	}
	return &socket.TLSListener{Listener: ln, Config: t.files.HTTPServer, AllowPlain: t.allowPlain, Refusal: refusal, Done: t.count}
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

// withJoinToken checks JoinToken. Without a CertsDir its certificates go to the data directory.
func (c *Config) withJoinToken() error {
	if c.JoinToken == "" {
		return nil
	}
	if err := certs.CheckToken(c.JoinToken); err != nil {
		return fmt.Errorf("--join-token: %w", err)
	}
	if len(c.Join) == 0 {
		return errors.New("--join-token needs --join, with the address of a member that has ca.key")
	}
	if c.CertsDir == "" {
		c.CertsDir = filepath.Join(c.Dir, "certs")
	}
	return nil
}

// enroll trades the join token for a certificate, unless the node has one. It asks the seeds
// until one signs, all have refused, or ctx ends.
func (n *Node) enroll(ctx context.Context) error {
	if n.cfg.JoinToken == "" || certs.HasNode(n.cfg.CertsDir) {
		return nil
	}
	var hosts []string
	for _, l := range n.cfg.listenAddrs() {
		if l.addr != off {
			hosts = append(hosts, n.cfg.advertisedHost(l.addr))
		}
	}
	if err := certs.CheckHosts(hosts); err != nil {
		return fmt.Errorf("the hosts for this node's certificate (--advertise): %w", err)
	}
	e, err := certs.NewEnrollment(n.cfg.CertsDir, n.cfg.JoinToken, hosts)
	if err != nil {
		return err
	}
	for wait := 50 * time.Millisecond; ; wait = min(2*wait, time.Second) {
		var errs []error
		for _, seed := range n.cfg.Join {
			if seed == n.cfg.advertised(n.cfg.Addr) && len(n.cfg.Join) > 1 {
				continue // this node does not listen yet, which would hide that all others refuse
			}
			reply, err := dataplane.Identity{Network: n.env.Network}.Enroll(ctx, seed, e.TLS, e.Request)
			if err == nil {
				return e.Complete(reply)
			}
			errs = append(errs, fmt.Errorf("%s: %w", seed, err))
		}
		err := errors.Join(errs...)
		if !slices.ContainsFunc(errs, func(err error) bool { return !dataplane.IsUntrusted(err) }) {
			return wire.Errorf(wire.Refused, "%v", err)
		}
		n.logNotJoined(err.Error())
		if !system.Sleep(ctx, wait) {
			return errors.Join(ctx.Err(), err)
		}
	}
}

// serveEnroll signs a certificate for the bearer of a join token, once the cluster has recorded
// the token as used. Causes go to the log: the caller may be anybody.
func (c *core) serveEnroll(ctx context.Context, addr string, request []byte) ([]byte, *wire.Error) {
	g, err := certs.Enroll(c.n.cfg.CertsDir, request)
	if err == nil {
		err = c.spendToken(ctx, g)
	}
	if err == nil {
		c.n.log.Info("certificate issued for a join token", "addr", addr, "hosts", certs.Hosts(g.Cert))
		return g.Reply, nil
	}
	c.n.tls.refused(addr, err)
	switch {
	case errors.Is(err, certs.ErrToken), errors.Is(err, errRevoked):
		return nil, wire.Errorf(wire.Unauthenticated, "%v", err)
	case g == nil:
		return nil, wire.Errorf(wire.Unauthenticated, "this node cannot sign certificates: --join a member that has ca.key in its --certs-dir")
	}
	return nil, asWireError(err)
}

func (c *core) spendToken(ctx context.Context, g *certs.Grant) error {
	used := metadata.UsedToken{ID: g.TokenID, KeyID: certs.KeyID(g.Cert), Expires: g.Expires.UnixMilli()}
	if c.meta.State().Revoked(used.KeyID) {
		return errRevoked
	}
	err := c.meta.Propose(ctx, metadata.UseToken(used, time.Now()))
	if errors.Is(err, &wire.Error{Code: wire.Refused}) {
		return certs.ErrToken
	}
	return err
}

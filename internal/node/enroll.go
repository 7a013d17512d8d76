package node

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/certs"
	"github.com/ringcore/ringcore/internal/system"
	"github.com/ringcore/ringcore/metadata"
)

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

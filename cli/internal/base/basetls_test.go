package base

import (
	"crypto/tls"
	"errors"
	"log/slog"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/certs"
	"github.com/ringcore/ringcore/internal/network"
)

// The hint after a failed handshake is about what has failed.
func TestTLSHintsNameTheCause(t *testing.T) {
	ca, other := t.TempDir(), t.TempDir()
	if err := errors.Join(certs.Init(ca), certs.Init(other)); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, signer    string
		lifetime, clock time.Duration // of the node's certificate; how far the node's clock is ahead
		want, not       string
	}{
		{"expired", ca, -time.Minute, 0, "renew", "ca.crt"},
		{"another cluster", other, 0, 0, "ca.crt", "renew"},
		{"expired client", ca, 0, 2 * certs.Lifetime, "expired or not yet valid", "ca.crt"},
	} {
		dir := t.TempDir()
		if err := certs.IssueNode(c.signer, dir, []string{"localhost"}, c.lifetime); err != nil {
			t.Fatal(err)
		}
		pair, err := tls.LoadX509KeyPair(filepath.Join(dir, "node.crt"), filepath.Join(dir, "node.key"))
		if err != nil {
			t.Fatal(err)
		}
		trust, err := certs.AnonymousConfig(ca)
		if err != nil {
			t.Fatal(err)
		}
		node := httptest.NewUnstartedServer(nil)
		node.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
		node.TLS = &tls.Config{
			Certificates: []tls.Certificate{pair}, ClientAuth: tls.VerifyClientCertIfGiven, ClientCAs: trust.RootCAs,
			Time: func() time.Time { return time.Now().Add(c.clock) },
		}
		node.StartTLS()
		cfg, err := certs.ClientConfig(ca)
		if err != nil {
			t.Fatal(err)
		}
		conn, err := dialer{network.OS{}, time.Minute, newRenewed(cfg, func() (*tls.Config, error) { return cfg, nil })}.dialTLS(t.Context(), "tcp", node.Listener.Addr().String())
		if err == nil {
			_, err = conn.Read(make([]byte, 1)) // in TLS 1.3 a refusal of the client follows the handshake
			_ = conn.Close()
		}
		node.Close()
		f, ok := errors.AsType[*Failure](tlsFailure(node.URL, err))
		if !ok {
			t.Fatalf("%s: %v", c.name, err)
		}
		if !strings.Contains(f.Hint, c.want) || strings.Contains(f.Hint, c.not) {
			t.Errorf("%s: %v; hint: %s", c.name, err, f.Hint)
		}
	}
}

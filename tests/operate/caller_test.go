package operate

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/certs"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// secureStory runs f on a secure cluster. Users are changed at its first node, and call its last.
func secureStory(t *testing.T, n int, f func(*testing.T, *testcluster.Cluster), opts ...testcluster.Option) {
	t.Helper()
	story(t, n, node.Config{Storage: "memory"}, f, append(opts, testcluster.Secure, notes)...)
}

// caller uses each listener of a node with one set of credentials.
type caller struct {
	t           *testing.T
	c           *testcluster.Cluster
	name, token string
	tls         *tls.Config
	http        *http.Client
	at          node.Info
}

func newCaller(t *testing.T, c *testcluster.Cluster, name, token string, cfg *tls.Config) *caller {
	at := c.Node(len(c.Nodes()) - 1).Info()
	cfg.ServerName, _, _ = strings.Cut(at.Addr, ":")
	cfg.CurvePreferences = []tls.CurveID{tls.X25519} // the cheapest: the access table takes a thousand handshakes
	transport := &http.Transport{DialContext: c.Dial, TLSClientConfig: cfg, ExpectContinueTimeout: time.Minute}
	t.Cleanup(transport.CloseIdleConnections)
	return &caller{t, c, name, token, cfg, &http.Client{Transport: transport, Timeout: time.Minute}, at}
}

// withToken is a caller without a certificate.
func withToken(t *testing.T, c *testcluster.Cluster, name, token string) *caller {
	cfg, err := certs.AnonymousConfig(c.Authority())
	c.Must(err)
	return newCaller(t, c, name, token, cfg)
}

// addUser adds a user, who may be limited to buckets.
func addUser(t *testing.T, c *testcluster.Cluster, name, role string, buckets ...string) *caller {
	return addUserBy(t, c, admin.UserRequest{Name: name, Role: role, Buckets: buckets})
}

func addUserBy(t *testing.T, c *testcluster.Cluster, req admin.UserRequest) *caller {
	made, err := c.Node(0).Admin().AddUser(t.Context(), req)
	c.Must(err)
	return withToken(t, c, req.Name, made.Token)
}

func removeUser(t *testing.T, c *testcluster.Cluster, name string) {
	if _, err := c.Node(0).Admin().RemoveUser(t.Context(), name); err != nil {
		t.Error(err)
	}
}

// certified is a caller with a client certificate.
func certified(t *testing.T, c *testcluster.Cluster, name, role string) *caller {
	dir := testenv.TempDir(t)
	c.Must(certs.IssueClient(c.Authority(), dir, name, role, 0))
	cfg, err := certs.ClientConfig(dir)
	c.Must(err)
	return newCaller(t, c, name, "", cfg)
}

// request sends an HTTP request; headers are name, value, ...
func (who *caller) request(method, path string, body io.Reader, headers ...string) *http.Response {
	who.t.Helper()
	req, err := http.NewRequestWithContext(who.t.Context(), method, "https://"+who.at.HTTPAddr+path, body)
	who.c.Must(err)
	if who.token != "" {
		req.Header.Set("Authorization", "Bearer "+who.token)
	}
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	res, err := who.http.Do(req)
	who.c.Must(err)
	who.t.Cleanup(func() { _ = res.Body.Close() })
	return res
}

func (who *caller) status(method, path string, headers ...string) int {
	who.t.Helper()
	res := who.request(method, path, nil, headers...)
	defer res.Body.Close()
	if res.ContentLength > 0 {
		_, _ = io.Copy(io.Discard, res.Body) // keeps the connection
	}
	return res.StatusCode
}

// get returns the body of a successful GET.
func (who *caller) get(path string) string {
	who.t.Helper()
	res := who.request("GET", path, nil)
	body, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode != http.StatusOK {
		who.t.Fatalf("%s as %s: %s, %v", path, who.name, body, err)
	}
	return string(body)
}

func (who *caller) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := who.c.Dial(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return tls.Client(conn, who.tls), nil
}

// redis is one connection that has sent AUTH, whatever came of it.
func (who *caller) redis() *redis.Client {
	conn := redis.NewClient(&redis.Options{Addr: who.at.RESPAddr, Dialer: who.dial, Protocol: 2, PoolSize: 1, MaxRetries: -1, DisableIdentity: true})
	who.t.Cleanup(func() { _ = conn.Close() })
	if who.token != "" {
		conn.Do(who.t.Context(), "auth", who.name, who.token)
	}
	return conn
}

func (who *caller) client() *client.Client {
	who.t.Helper()
	return who.c.Client(client.Config{Addrs: []string{who.at.Addr}, TLS: who.tls, Token: who.token})
}

// frame sends one request to the node port and returns the code of the first answer.
func (who *caller) frame(h wire.Header, body []byte) wire.Code {
	must := who.c.Must
	conn, err := who.dial(who.t.Context(), "tcp", who.at.Addr)
	must(err)
	defer conn.Close()
	hello, err := wire.EncodeHello(&wire.Hello{Versions: [2]int{wire.Version, wire.Version}, Token: who.token, NodeID: string(who.at.ID)})
	must(err)
	_, err = conn.Write(wire.AppendFrame([]byte{wire.ConnClient}, &wire.Header{Kind: wire.KindHello}, hello))
	must(err)
	_, err = wire.ReadHello(conn, wire.MaxBody)
	if refusal, ok := errors.AsType[*wire.Error](err); ok && (refusal.Code == wire.Unauthenticated || refusal.Code == wire.Forbidden) {
		return refusal.Code
	}
	must(err)
	_, err = conn.Write(wire.AppendFrame(nil, &h, body))
	must(err)
	reply, err := wire.ReadFrame(conn, wire.MaxBody)
	must(err)
	return reply.Code
}

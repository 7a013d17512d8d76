package node

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/certs"
)

// userCluster is a secure cluster. Users are changed at its first node and call its last.
type userCluster struct {
	t         *testing.T
	authority string
	nodes     []*Node

	mu  sync.Mutex
	log bytes.Buffer // of all nodes
}

func newUserCluster(t *testing.T, size int) *userCluster {
	c := &userCluster{t: t, authority: t.TempDir()}
	noError(t, certs.Init(c.authority))
	log := slog.New(slog.NewTextHandler(c, &slog.HandlerOptions{Level: slog.LevelDebug}))
	for i := range size {
		cfg := Config{Name: fmt.Sprint("n", i+1), CertsDir: t.TempDir(), Partitions: 8, Storage: "memory", Services: notes(1), Logger: log}
		noError(t, certs.IssueNode(c.authority, cfg.CertsDir, []string{"127.0.0.1"}, 0))
		if i > 0 {
			cfg.Join = []string{c.nodes[0].Info().Addr}
		}
		c.nodes = append(c.nodes, testNode(t, cfg))
	}
	settled(t, c.nodes...)
	return c
}

func (c *userCluster) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.log.Write(b)
}

func (c *userCluster) logged() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.log.String()
}

func (c *userCluster) admin() admin.Node { return c.nodes[0].view }

func (c *userCluster) user(req admin.UserRequest) *testCaller {
	made, err := c.admin().AddUser(c.t.Context(), req)
	noError(c.t, err)
	return c.caller(req.Name, made.Token)
}

func (c *userCluster) caller(name, token string) *testCaller {
	cfg, err := certs.AnonymousConfig(c.authority)
	noError(c.t, err)
	return c.callerWith(name, token, cfg)
}

func (c *userCluster) certified(name, role string) *testCaller {
	dir := c.t.TempDir()
	noError(c.t, certs.IssueClient(c.authority, dir, name, role, 0))
	cfg, err := certs.ClientConfig(dir)
	noError(c.t, err)
	return c.callerWith(name, "", cfg)
}

func (c *userCluster) callerWith(name, token string, cfg *tls.Config) *testCaller {
	cfg.CurvePreferences = []tls.CurveID{tls.X25519} // the cheapest: the table takes a thousand handshakes
	transport := &http.Transport{TLSClientConfig: cfg, ExpectContinueTimeout: time.Minute}
	c.t.Cleanup(transport.CloseIdleConnections)
	return &testCaller{c.t, name, token, cfg, &http.Client{Transport: transport, Timeout: time.Minute}, c.nodes[len(c.nodes)-1].Info()}
}

// testCaller uses each listener of a node with one set of credentials.
type testCaller struct {
	t           *testing.T
	name, token string
	tls         *tls.Config
	http        *http.Client
	at          Info
}

// request sends an HTTP request; headers are name, value, ...
func (c *testCaller) request(method, path string, body io.Reader, headers ...string) *http.Response {
	c.t.Helper()
	req, err := http.NewRequestWithContext(c.t.Context(), method, "https://"+c.at.HTTPAddr+path, body)
	noError(c.t, err)
	if c.token != "" {
		req.Header.Set("Authorization", "Bearer "+c.token)
	}
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	res, err := c.http.Do(req)
	noError(c.t, err)
	c.t.Cleanup(func() { _ = res.Body.Close() })
	return res
}

func (c *testCaller) status(method, path string, headers ...string) int {
	c.t.Helper()
	res := c.request(method, path, nil, headers...)
	defer res.Body.Close()
	if res.ContentLength > 0 {
		_, _ = io.Copy(io.Discard, res.Body) // keeps the connection
	}
	return res.StatusCode
}

// redis is one connection that has sent AUTH, whatever came of it.
func (c *testCaller) redis() *redis.Client {
	conn := redis.NewClient(&redis.Options{
		Addr: c.at.RESPAddr, TLSConfig: c.tls, Protocol: 2, PoolSize: 1, MaxRetries: -1, DisableIdentity: true,
		DialTimeout: time.Minute, ReadTimeout: time.Minute,
	})
	c.t.Cleanup(func() { _ = conn.Close() })
	if c.token != "" {
		conn.Do(c.t.Context(), "auth", c.name, c.token)
	}
	return conn
}

func (c *testCaller) client() *client.Client {
	c.t.Helper()
	cl, err := client.Open(c.t.Context(), client.Config{
		Addrs: []string{c.at.Addr}, TLS: c.tls, Token: c.token, Timeout: time.Minute, DialTimeout: time.Minute, Logger: testLogger(),
	})
	noError(c.t, err)
	c.t.Cleanup(func() { _ = cl.Close() })
	return cl
}

// frame sends one request to the node port and returns the code of the first answer.
func (c *testCaller) frame(h wire.Header, body []byte) wire.Code {
	conn, err := tls.Dial("tcp", c.at.Addr, c.tls)
	noError(c.t, err)
	defer conn.Close()
	hello, err := wire.EncodeHello(&wire.Hello{Versions: [2]int{wire.Version, wire.Version}, Token: c.token, NodeID: string(c.at.ID)})
	noError(c.t, err)
	_, err = conn.Write(wire.AppendFrame([]byte{wire.ConnClient}, &wire.Header{Kind: wire.KindHello}, hello))
	noError(c.t, err)
	_, err = wire.ReadHello(conn, wire.MaxBody)
	if refusal, ok := errors.AsType[*wire.Error](err); ok && refusal.Code == wire.Unauthenticated {
		return refusal.Code
	}
	noError(c.t, err)
	_, err = conn.Write(wire.AppendFrame(nil, &h, body))
	noError(c.t, err)
	reply, err := wire.ReadFrame(conn, wire.MaxBody)
	noError(c.t, err)
	return reply.Code
}

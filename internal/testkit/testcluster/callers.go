package testcluster

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/vnodes/kv"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Bucket is the bucket of Put, WantGet and Leader.
const Bucket = "default"

// Put writes a key through the first running node.
func (c *Cluster) Put(key, value string) {
	c.t.Helper()
	c.PutAt(c.Node(0), key, value)
}

// PutAt writes a key through n.
func (c *Cluster) PutAt(n *node.Node, key, value string) {
	c.t.Helper()
	if err := n.KV().Put(c.t.Context(), Bucket, []byte(key), []byte(value), c.options()); err != nil {
		c.t.Fatalf("put %s at %s: %v", key, n.Name(), err)
	}
}

// WantGet reads a key through the given nodes, by default all that run. want is "" for a key without a value.
func (c *Cluster) WantGet(key, want string, at ...*node.Node) {
	c.t.Helper()
	if len(at) == 0 {
		at = c.Nodes()
	}
	for _, n := range at {
		obj, err := n.KV().Get(c.t.Context(), Bucket, []byte(key), c.options())
		if errors.Is(err, kv.ErrNotFound) && want == "" {
			continue
		}
		if err != nil || string(obj.Value) != want {
			c.t.Fatalf("get %s at %s: %q, %v; want %q", key, n.Name(), obj.Value, err, want)
		}
	}
}

// options keep the product's own timeout in virtual time. In real time the machine may be slow.
func (c *Cluster) options() kv.Options {
	if c.world != nil {
		return kv.Options{}
	}
	return kv.Options{Timeout: patience}
}

// Change commits a change of the cluster through the first running node.
func (c *Cluster) Change(req admin.ChangeRequest) {
	c.t.Helper()
	c.Logf("change: %s %s%s%s %s", req.Kind, req.Node, req.Old, req.Service, req.New)
	ctx, cancel := c.patient()
	defer cancel()
	req.Commit = true
	if _, err := c.Node(0).Admin().Change(ctx, req); err != nil {
		c.t.Fatalf("%s: %v", req.Kind, err)
	}
}

// Client opens a Go client, by default to all running nodes. It is closed with the test.
func (c *Cluster) Client(cfg client.Config) *client.Client {
	c.t.Helper()
	if cfg.Addrs == nil {
		for _, n := range c.Nodes() {
			cfg.Addrs = append(cfg.Addrs, n.Info().Addr)
		}
	}
	if cfg.Dial == nil {
		cfg.Dial = c.Network().Dial
	}
	if cfg.TLS == nil {
		cfg.TLS = c.TLS()
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	ctx, cancel := c.patient()
	defer cancel()
	cl, err := client.Open(fastpath.With(ctx, c.spec.Off), cfg)
	c.Must(err)
	c.t.Cleanup(func() { _ = cl.Close() }) // the test may have closed it
	return cl
}

// Dial opens a TCP connection from the clients' machine. It has the signature that net/http and go-redis take.
func (c *Cluster) Dial(ctx context.Context, _, addr string) (net.Conn, error) {
	return c.Network().Dial(ctx, addr)
}

// ClientMachine returns the simulated machine from which clients dial, for faults of its links.
func (c *Cluster) ClientMachine() *sim.Machine {
	c.t.Helper()
	c.World()
	return c.outside
}

// HTTP returns a client for the nodes' HTTP addresses.
func (c *Cluster) HTTP() *http.Client {
	transport := &http.Transport{DialContext: c.Dial, TLSClientConfig: c.TLS()}
	c.t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

// Key returns the ith key of Fill.
func Key(i int) string { return fmt.Sprint("key", i) }

// Fill writes the keys 0 to n-1 through the first running node. Each gets value, followed by its number.
func (c *Cluster) Fill(n int, value string) {
	c.t.Helper()
	at := c.Node(0)
	ForEach(c.t, n, func(i int) error {
		return at.KV().Put(c.t.Context(), Bucket, []byte(Key(i)), fmt.Append(nil, value, i), c.options())
	})
}

// WantFilled reads what Fill wrote, through the given nodes, by default all that run.
func (c *Cluster) WantFilled(n int, value string, at ...*node.Node) {
	c.t.Helper()
	if len(at) == 0 {
		at = c.Nodes()
	}
	for _, through := range at {
		ForEach(c.t, n, func(i int) error {
			obj, err := through.KV().Get(c.t.Context(), Bucket, []byte(Key(i)), c.options())
			if want := fmt.Sprint(value, i); err != nil || string(obj.Value) != want {
				return fmt.Errorf("get at %s: %q, error %v; want %q", through.Name(), obj.Value, err, want)
			}
			return nil
		})
	}
}

// ForEach calls do with 0 to n-1, from 16 goroutines. Each stops at its first error, which fails the test.
func ForEach(t testing.TB, n int, do func(i int) error) {
	t.Helper()
	var errs [16]error
	var workers sync.WaitGroup
	for w := range errs {
		workers.Go(func() {
			for i := w; i < n && errs[w] == nil; i += len(errs) {
				if err := do(i); err != nil {
					errs[w] = fmt.Errorf("number %d: %w", i, err)
				}
			}
		})
	}
	workers.Wait()
	if err := cmp.Or(errs[:]...); err != nil {
		t.Fatal(err)
	}
}

// LeaderOf returns the node that runs the commands of a key in any exact service, or in one with a single replica.
func (c *Cluster) LeaderOf(service, bucket, key string) (leader *node.Node) {
	c.t.Helper()
	Eventually(c.t, fmt.Sprintf("the key %q of %s has a leader", key, service), func() error {
		c.t.Helper()
		why := errors.New("no node that runs has the service")
		for _, n := range c.Nodes() {
			parts := n.Parts()
			if parts == nil {
				continue
			}
			info, ok := parts.Vnodes.Service(wire.ServiceID(service))
			if !ok {
				continue
			}
			if slots := parts.Meta.Ring().Replicas(n.Locate(bucket, []byte(key)), info.N); len(slots) == 1 {
				leader = c.find(func(n *node.Node) bool { return n.Info().ID == slots[0].Node })
				why = errors.New("its only replica is down")
			} else if !info.IsExact(bucket) {
				c.t.Fatalf("the key %q of %s has no leader: the service or the bucket is not exact", key, service)
			} else {
				leader, why = c.elect(n, service, wire.Call{Bucket: bucket, Key: []byte(key)})
			}
			if leader != nil {
				return nil
			}
		}
		return why
	})
	return leader
}

// SettledLeaderOf is LeaderOf once the partition's first replica leads. Just after a change of the ring another may, and
// is then about to hand over. It is not for clusters with leader zones.
func (c *Cluster) SettledLeaderOf(service, bucket, key string) (leader *node.Node) {
	c.t.Helper()
	Eventually(c.t, fmt.Sprintf("the first replica leads the key %q of %s", key, service), func() error {
		leader = c.LeaderOf(service, bucket, key)
		first := leader.Parts().Meta.Ring().Replicas(leader.Locate(bucket, []byte(key)), 1)[0]
		if first.Node != leader.Info().ID {
			return fmt.Errorf("%s does", leader.Name())
		}
		return nil
	})
	return leader
}

// elect sends an empty batch of commands through a node. That needs a confirmed leader and runs nothing. It returns
// the leader of the newest term.
func (c *Cluster) elect(through *node.Node, service string, call wire.Call) (leader *node.Node, err error) {
	call.Flags = wire.CallBatch
	if _, err := through.Command(c.t.Context(), service, call); err != nil {
		return nil, err
	}
	p := through.Locate(call.Bucket, call.Key)
	var term uint64
	for _, n := range c.Nodes() {
		if parts := n.Parts(); parts != nil {
			groups, _ := parts.Vnodes.Groups()
			for _, g := range groups {
				if g.Service == service && g.Partition == p && g.Leads && g.Term >= term {
					leader, term = n, g.Term
				}
			}
		}
	}
	if leader == nil {
		return nil, errors.New("its leader has just stepped down")
	}
	return leader, nil
}

// find returns the first running node that is accepted; nil if there is none.
func (c *Cluster) find(accept func(*node.Node) bool) *node.Node {
	for _, n := range c.Nodes() {
		if accept(n) {
			return n
		}
	}
	return nil
}

// Leader is LeaderOf a key in Bucket of the key/value service.
func (c *Cluster) Leader(key string) *node.Node {
	c.t.Helper()
	return c.LeaderOf(codec.Service, Bucket, key)
}

// RESP is one connection to a node's Redis port, for one goroutine. It never retries or reconnects.
//
// Replies are text: a string or number as it is, "(nil)", an array as "[a b]", an error as "-ERR why".
type RESP struct {
	t    testing.TB
	conn net.Conn
	in   *bufio.Reader
}

// RESP connects to n. The connection is closed with the test.
func (c *Cluster) RESP(n *node.Node) *RESP {
	c.t.Helper()
	conn, err := c.Dial(c.t.Context(), "tcp", n.Info().RESPAddr)
	c.Must(err)
	return NewRESP(c.t, conn)
}

// NewRESP speaks RESP on conn, which may use TLS. It is closed with the test.
func NewRESP(t testing.TB, conn net.Conn) *RESP {
	t.Cleanup(func() { _ = conn.Close() })
	return &RESP{t, conn, bufio.NewReader(conn)}
}

// Want runs a command, and fails the test unless the reply is want. Of an error, want may be just the start.
func (r *RESP) Want(want string, args ...any) {
	r.t.Helper()
	got := r.Do(args...)
	if isError := strings.HasPrefix(want, "-"); got != want && (!isError || !strings.HasPrefix(got, want)) {
		r.t.Fatalf("%v: %q, want %q", args, got, want)
	}
}

// Do runs a command and returns its reply. It fails the test if the connection breaks.
func (r *RESP) Do(args ...any) string {
	r.t.Helper()
	reply, err := r.TryDo(args...)
	if err != nil {
		r.t.Fatalf("%v: %v", args, err)
	}
	return reply
}

// TryDo is Do, and returns the error of the connection.
func (r *RESP) TryDo(args ...any) (string, error) {
	command := fmt.Appendf(nil, "*%d\r\n", len(args))
	for _, arg := range args {
		text := fmt.Sprint(arg)
		command = fmt.Appendf(command, "$%d\r\n%s\r\n", len(text), text)
	}
	if _, err := r.conn.Write(command); err != nil {
		return "", err
	}
	return r.TryReceive()
}

// TryReceive waits for the next reply, or the next message of a subscription.
func (r *RESP) TryReceive() (string, error) {
	if err := r.conn.SetReadDeadline(time.Now().Add(patience)); err != nil {
		return "", err
	}
	line, err := r.in.ReadString('\n')
	if err != nil {
		return "", err
	}
	kind := line[0]
	rest := strings.TrimSuffix(line[1:], "\r\n")
	size, _ := strconv.Atoi(rest)
	switch {
	case kind == '-':
		return "-" + rest, nil
	case kind != '$' && kind != '*':
		return rest, nil
	case size < 0:
		return "(nil)", nil
	case kind == '$':
		text := make([]byte, size+len("\r\n"))
		_, err := io.ReadFull(r.in, text)
		return string(text[:size]), err
	}
	items := make([]string, size)
	for i := range items {
		if items[i], err = r.TryReceive(); err != nil {
			return "", err
		}
	}
	return fmt.Sprint(items), nil
}

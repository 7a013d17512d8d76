package operate

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// tracedSpan is a span as it was recorded.
type tracedSpan struct {
	node, name string
	about      wire.SpanInfo
	parent     *wire.Trace
	trace      *wire.Trace
	codes      []wire.Code // one, once it has ended
}

// traceBook records the spans of several nodes.
type traceBook struct {
	mu    sync.Mutex
	roots bool // nodes begin traces
	spans []*tracedSpan
	last  uint64
}

// nodeTracer is the book's tracer for one node.
type nodeTracer struct {
	book *traceBook
	node string
}

func (t nodeTracer) Start(parent *wire.Trace, name string, about wire.SpanInfo) wire.Span {
	b := t.book
	b.mu.Lock()
	defer b.mu.Unlock()
	if parent == nil && !b.roots || parent != nil && !parent.Sampled() {
		return nil
	}
	b.last++
	own := &wire.Trace{Flags: 1}
	binary.BigEndian.PutUint64(own.Span[:], b.last)
	binary.BigEndian.PutUint64(own.ID[:], b.last)
	if parent != nil {
		own.ID = parent.ID
	}
	s := &tracedSpan{node: t.node, name: name, about: about, parent: parent, trace: own}
	b.spans = append(b.spans, s)
	return openSpan{b, s}
}

type openSpan struct {
	book *traceBook
	span *tracedSpan
}

func (s openSpan) Trace() *wire.Trace { return s.span.trace }

func (s openSpan) End(code wire.Code) {
	s.book.mu.Lock()
	defer s.book.mu.Unlock()
	s.span.codes = append(s.span.codes, code)
}

// under draws the trees of those spans whose parent is at, with the names of their nodes and how
// they ended, the same whatever the order.
func (b *traceBook) under(at [8]byte, depth int) string {
	var lines []string
	for _, s := range b.spans {
		if s.parent == nil && at == [8]byte{} || s.parent != nil && s.parent.Span == at {
			ended := ""
			if len(s.codes) > 0 {
				ended = s.codes[0].String()
			}
			lines = append(lines, fmt.Sprintf("%s%s %s: %s\n%s", strings.Repeat("  ", depth), s.node, s.name, ended, b.under(s.trace.Span, depth+1)))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}

// take waits until all spans have ended, and as many as wanted have come, and draws those under at.
func (b *traceBook) take(t *testing.T, at [8]byte, want int) string {
	t.Helper()
	var drawn string
	testcluster.Eventually(t, "all spans ended", func() error {
		b.mu.Lock()
		defer b.mu.Unlock()
		drawn = b.under(at, 0)
		if lines := strings.Count(drawn, "\n"); lines < want || strings.Contains(drawn, ": \n") {
			return fmt.Errorf("of %d spans:\n%s", want, drawn)
		}
		for _, s := range b.spans {
			if s.parent != nil && s.parent.ID != s.trace.ID || len(s.codes) > 1 {
				t.Errorf("%+v", s)
			}
		}
		b.spans = nil
		return nil
	})
	return drawn
}

var outside = wire.ParseTrace("00-aabbccddeeff00112233445566778899-0102030405060708-01")

// attach is the option for a node that records its spans in b.
func (b *traceBook) attach(name string) testcluster.Option {
	return func(s *testcluster.Spec) { s.Name, s.Tracer = name, nodeTracer{b, name} }
}

// setRoots says whether nodes begin traces by themselves.
func (b *traceBook) setRoots(on bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.roots = on
}

// A request with a trace makes one tree of spans on all nodes that take part, whichever listener it comes by.
func TestTraceThroughThreeNodes(t *testing.T) {
	story(t, 0, node.Config{Buckets: "quorum"}, func(t *testing.T, c *testcluster.Cluster) {
		book := &traceBook{}
		for _, name := range []string{"n1", "n2", "n3"} {
			c.Join(book.attach(name))
		}
		c.Settle()
		traceHTTP(t, c, book)
		traceClient(t, c, book)
		traceContext(t, c.Node(2), book)
		traceBegun(t, c, book)
		traceHandoff(t, c, book)
	})
}

// writeAt is the tree of a write to all replicas that n2 coordinates.
const writeAt = `n2 command: ok
    n2 replicate: ok
      n1 vnode effect: ok
    n2 replicate: ok
      n3 vnode effect: ok
    n2 vnode command: ok
`

func traceHTTP(t *testing.T, c *testcluster.Cluster, book *traceBook) {
	unsampled := strings.TrimSuffix(outside.String(), "01") + "00"
	for _, parent := range []string{"", unsampled, "nonsense", outside.String()} { // only the last is traced
		if res, body := c.Request(c.Node(1), "PUT", "/v1/kv/b/k?w=all", "v", "Traceparent", parent); res.StatusCode != http.StatusNoContent {
			t.Fatal(body)
		}
	}
	if got, want := book.take(t, outside.Span, 7), "n2 HTTP PUT /v1/kv/: ok\n  "+writeAt; got != want {
		t.Errorf("%s\nwant\n%s", got, want)
	}
}

func traceClient(t *testing.T, c *testcluster.Cluster, book *traceBook) {
	cl := c.Client(client.Config{Trace: func(context.Context) *wire.Trace { return outside }})
	c.Must(cl.Put(t.Context(), "b", []byte("k"), []byte("v"), client.WriteOptions{W: client.All}))
	first := book.take(t, outside.Span, 6)
	if !strings.Contains(first, "command: ok\n  n") || strings.Count(first, "vnode effect") != 2 || strings.HasPrefix(first, " ") || strings.Count(first, "\nn") > 0 {
		t.Errorf("a write:\n%s", first)
	}
	if _, err := cl.Get(t.Context(), "b", []byte("k"), client.ReadOptions{R: client.All}); err != nil {
		t.Fatal(err)
	}
	if got := book.take(t, outside.Span, 6); !strings.Contains(got, "query: ok\n  n") || strings.Count(got, "read replica: ok\n    n") != 2 || strings.Count(got, "vnode read: ok") != 3 {
		t.Errorf("a read:\n%s", got)
	}
}

func traceContext(t *testing.T, n3 *node.Node, book *traceBook) {
	ctx := context.WithValue(t.Context(), wire.TraceKey{}, outside)
	if _, err := n3.Query(ctx, "nosuch", wire.Call{Bucket: "b", Key: []byte("k")}); err == nil { // of no service: no span
		t.Fatal("no error")
	}
	if _, err := n3.KV().Get(ctx, "b", []byte("missing"), kv.Options{R: wire.QuorumAll}); err == nil {
		t.Fatal("no error")
	}
	if got := book.take(t, outside.Span, 6); !strings.HasPrefix(got, "n3 query: ok\n") || strings.Count(got, "vnode read: ok") != 3 {
		t.Errorf("a key that is not there:\n%s", got)
	}
}

func traceBegun(t *testing.T, c *testcluster.Cluster, book *traceBook) {
	book.setRoots(true)
	c.Put("k", "v")
	got := book.take(t, [8]byte{}, 6)
	book.setRoots(false)
	if strings.Count(got, "\nn") > 0 || !strings.HasPrefix(got, "n1 command: ok\n") || strings.Count(got, "vnode effect") != 2 {
		t.Errorf("one trace that the coordinator began:\n%s", got)
	}
}

// traceHandoff lets n3 leave: what it hands over are traces of its own.
func traceHandoff(t *testing.T, c *testcluster.Cluster, book *traceBook) {
	c.Join(book.attach("n4"))
	c.Settle()
	book.setRoots(true)
	c.Leave(c.Node(2))
	book.setRoots(false)
	got := book.take(t, [8]byte{}, 2)
	if !strings.Contains(got, "n3 handoff move: ok\n  n4 receive handoff: ok\n") {
		t.Errorf("handoffs:\n%s", got)
	}
}

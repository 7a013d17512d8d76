package routing

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcore/ringcore/dataplane/internal/cluster"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/metadata/ring"
)

var testTrace = &wire.Trace{ID: [16]byte{1}, Span: [8]byte{2}, Flags: 1}

// recorder is a tracer that notes spans' names as they begin, and codes as they end.
type recorder struct {
	mu    sync.Mutex
	roots bool // it begins traces
	begun []string
	ended []wire.Code
}

type recordedSpan struct {
	of    *recorder
	trace *wire.Trace
}

func (r *recorder) Start(parent *wire.Trace, name string, _ wire.SpanInfo) wire.Span {
	r.mu.Lock()
	defer r.mu.Unlock()
	if parent == nil && !r.roots || parent != nil && !parent.Sampled() {
		return nil
	}
	r.begun = append(r.begun, name)
	return &recordedSpan{r, &wire.Trace{ID: [16]byte{1}, Span: [8]byte{byte(len(r.begun))}, Flags: 1}}
}

func (s *recordedSpan) Trace() *wire.Trace { return s.trace }

func (s *recordedSpan) End(code wire.Code) {
	s.of.mu.Lock()
	defer s.of.mu.Unlock()
	s.of.ended = append(s.of.ended, code)
}

// Only what comes from outside begins a trace by itself; what is not traced costs nothing.
func TestWhatIsTraced(t *testing.T) {
	rec := &recorder{roots: true}
	node := &instant{g: abc("a")}
	r := &Router{Config: Config{View: &cluster.View{Rings: node, Local: node}, Tracer: rec}}
	sampled := func(parent *wire.Trace, from ring.NodeID) bool {
		return r.startSpan(parent, wire.SpanServer, wire.OpQuery, 1, &wire.Call{}, from).Span != nil
	}
	if !sampled(nil, "") || sampled(nil, "b") {
		t.Errorf("begun: %v", rec.begun)
	}
	if !sampled(testTrace, "b") {
		t.Error("a peer's trace was not gone on with")
	}
	if r.traceOf(context.WithValue(t.Context(), wire.TraceKey{}, testTrace)) != testTrace || r.traceOf(t.Context()) != nil {
		t.Error("the context's trace is not found")
	}

	o, q, begun := &operation{r: r}, &wire.Request{Replier: wire.ReplyFunc(func(wire.Code, uint64, []byte) {})}, len(rec.begun)
	r.Peers = node
	untraced := testing.AllocsPerRun(100, func() { r.Ask("b", wire.Header{}, nil, nil, time.Time{}, q.Replier.(wire.ReplyFunc)) })
	n := testing.AllocsPerRun(100, func() {
		o.ask("b", wire.Header{}, nil, time.Time{}, func(wire.Frame, error) {})
		o.dispatch(q)
	})
	if n > untraced || len(rec.begun) > begun {
		t.Errorf("%v allocations, %v without tracing; begun %v", n, untraced, rec.begun)
	}
}

// With a tracer that samples nothing, reads are answered at once as without one.
func TestUnsampledReadsTakeTheFastPath(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		c := newFakeCluster(t, 3, abc("a", "b", "c"), "a", "b", "c")
		a := c.nodes["a"]
		a.put(partitionOf("k"), "k", "value", 1, false)
		allocs := func(ctx context.Context) float64 {
			return testing.AllocsPerRun(100, func() {
				if _, err := a.router.Query(ctx, testService, wire.Call{Bucket: "b", Key: []byte("k"), Body: []byte("get"), Quorum: 1}); err != nil {
					t.Fatal(err)
				}
			})
		}
		untraced, rec := allocs(t.Context()), &recorder{}
		a.router.Tracer = rec
		if n := allocs(t.Context()); n != untraced {
			t.Errorf("%v allocations with a tracer, %v without", n, untraced)
		}
		rec.roots = true
		if n := allocs(context.WithValue(t.Context(), wire.TraceKey{}, &wire.Trace{})); n != untraced || len(rec.begun) > 0 {
			t.Errorf("%v allocations under a parent that is not sampled, %v without a tracer; spans %v", n, untraced, rec.begun)
		}
		if _, err := c.query("a", want(1)); err != nil || !slices.Equal(rec.begun, []string{"query", "vnode read"}) || len(rec.ended) != 2 {
			t.Errorf("a sampled read: %v; begun %v, ended %v", err, rec.begun, rec.ended)
		}
	})
}

// secondOnly samples the second request without a parent, and counts them.
type secondOnly struct {
	recorder
	asked int
}

func (s *secondOnly) Start(parent *wire.Trace, name string, about wire.SpanInfo) wire.Span {
	if parent == nil {
		s.asked++
		s.roots = s.asked == 2
	}
	return s.recorder.Start(parent, name, about)
}

// Each call is offered to the tracer once, and only a sampled one leaves its batch.
func TestUnsampledCallsStayInTheirBatch(t *testing.T) {
	for _, op := range []wire.Op{wire.OpCommand, wire.OpQuery} {
		withManualLeader(t, func(l *manualLeader) {
			tracer := &secondOnly{}
			l.router.Tracer = tracer
			l.start(op, "1", "2", "3")
			l.expect("2").echo()
			l.expect("1", "3").fail(wire.Refused)
			l.expect("1").echo()
			l.expect("3").echo()
			synctest.Wait()
			if tracer.asked != 3 || len(tracer.begun) != 2 || len(tracer.ended) != 2 {
				l.t.Errorf("asked %d times; begun %v, ended %v", tracer.asked, tracer.begun, tracer.ended)
			}
		})
	}
}

package routing

import (
	"fmt"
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

// manualLeader leads every partition on another node. The test answers its requests.
type manualLeader struct {
	t        *testing.T
	router   *Router
	requests chan leaderRequest
	callers  sync.WaitGroup
}

type leaderRequest struct {
	wire.Call
	keys []string
	done func(wire.Frame, error)
}

func withManualLeader(t *testing.T, test func(*manualLeader)) {
	bubble.Run(t, func(t *testing.T) {
		node := &instant{g: abc("b", "c"), info: wire.ServiceInfo{N: 2, Exact: func(string) bool { return true }}}
		node.g.Policy.HashTags = true
		l := &manualLeader{t: t, requests: make(chan leaderRequest, 16)}
		l.router = New(Config{View: cluster.View{Self: "a", Rings: node, Local: node, Peers: l, Up: func(ring.NodeID) bool { return true }}.WithDefaults()})
		defer l.router.Close()
		defer l.callers.Wait()
		test(l)
	})
}

func (l *manualLeader) Send(_ ring.NodeID, _ wire.Header, body []byte, _ time.Time, done func(wire.Frame, error)) {
	q := leaderRequest{done: done}
	if q.Call, _ = wire.ParseCall(body); q.Flags&wire.CallBatch == 0 {
		q.keys = []string{string(q.Key[len("{p}"):])}
	}
	var c wire.BatchedCall
	for rest, ok := c.Cut(q.Body); ok; rest, ok = c.Cut(rest) {
		q.keys = append(q.keys, string(c.Key[len("{p}"):]))
	}
	l.requests <- q
}

// start begins calls on keys of one partition. Each must get its key as the reply.
func (l *manualLeader) start(op wire.Op, keys ...string) {
	var calls []wire.Call
	for _, key := range keys {
		calls = append(calls, wire.Call{Bucket: "b", Key: fmt.Append(nil, "{p}", key), Flags: wire.CallBatchable})
	}
	l.callers.Go(func() {
		l.router.inWindows(l.t.Context(), op, "s", calls, func(i int, reply []byte, err error) {
			if string(reply) != keys[i] {
				l.t.Errorf("%s: %q, %v", keys[i], reply, err)
			}
		})
	})
	synctest.Wait()
}

func (l *manualLeader) expect(keys ...string) leaderRequest {
	l.t.Helper()
	q := <-l.requests
	if !slices.Equal(q.keys, keys) {
		l.t.Fatalf("a request for %v, want %v", q.keys, keys)
	}
	return q
}

func (q leaderRequest) echo() {
	body := []byte(q.keys[0])
	if q.Flags&wire.CallBatch != 0 {
		body = nil
		for _, key := range q.keys {
			body = (&wire.BatchedReply{Body: []byte(key)}).Append(body)
		}
	}
	q.done(wire.Frame{Body: body}, nil)
}

func (q leaderRequest) fail(code wire.Code) { q.done(wire.Frame{Header: wire.Header{Code: code}}, nil) }

func TestCommandsCollectBehindABatch(t *testing.T) {
	withManualLeader(t, func(l *manualLeader) {
		l.start(wire.OpCommand, "1", "2")
		first := l.expect("1", "2")
		l.start(wire.OpCommand, "3", "4")
		l.start(wire.OpCommand, "5", "6")
		first.echo()
		second := l.expect("3", "4", "5", "6")
		second.fail(wire.Maybe)
		retry := l.expect("3", "4", "5", "6")
		if retry.ID != second.ID || retry.Age == 0 {
			l.t.Errorf("the leader cannot recognize %+v as a retry of %+v", retry.Call, second.Call)
		}
		retry.fail(wire.Refused)
		for _, key := range retry.keys {
			l.expect(key).echo()
		}
		synctest.Wait()
		if codes := l.router.Meter.Requests()[0].Codes; len(codes) != 1 || codes[wire.OK] != 6 || len(l.router.writes.queues) > 0 {
			l.t.Errorf("counted %v; %d queues are left", codes, len(l.router.writes.queues))
		}
	})
}

func TestQueriesOutliveTheirBatch(t *testing.T) {
	withManualLeader(t, func(l *manualLeader) {
		l.start(wire.OpQuery, "1", "2", "3")
		short := l.expect("1", "2", "3")
		short.keys = short.keys[:2]
		short.echo()
		l.expect("3").echo()

		l.start(wire.OpQuery, "4", "5")
		l.expect("4", "5").fail(wire.Unavailable)
		l.expect("4").echo()
		l.expect("5").echo()
	})
}

func TestClientsSendNoBatches(t *testing.T) {
	withManualLeader(t, func(l *manualLeader) {
		for _, op := range []wire.Op{wire.OpCommand, wire.OpQuery} {
			got := wire.OK
			l.router.Serve(Inbound{
				Header: wire.Header{Op: op}, Body: wire.AppendCall(nil, &wire.Call{Bucket: "b", Flags: wire.CallBatch}),
				To: wire.ReplyFunc(func(code wire.Code, _ uint64, _ []byte) { got = code }),
			})
			if got != wire.BadRequest {
				l.t.Errorf("operation %d: %v", op, got)
			}
		}
	})
}

package resp

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/internal/caller"
)

// quorumCluster describes a cluster, and takes no requests.
type quorumCluster struct{ caller.Cluster }

func (quorumCluster) Ring() *ring.Ring      { return &ring.Ring{Assignments: make([]ring.Assignment, 8)} }
func (quorumCluster) Capability(string) int { return 0 }

// A server that stops says so, and that nothing ran.
func TestRESPStops(t *testing.T) {
	s := &server{slots: make(chan struct{})}
	ctx, stop := context.WithCancel(t.Context())
	stop()
	s.ctx = ctx
	s.kv = &caller.Caller{Cluster: quorumCluster{}, Replicas: func() int { return 1 }, Siblings: func(string) bool { return false }}
	s.commands = commandTable()
	for _, command := range []string{"GET a", "SET a 1", "SET a 1 NX", "DEL a"} {
		conn := &conn{srv: s, proto: 2, bucket: codec.DefaultBucket, atOnce: MaxBatch}
		conn.r = newConn(s, nil).r
		var args [][]byte
		for a := range strings.FieldsSeq(command) {
			args = append(args, []byte(a))
		}
		conn.batch = []*request{{ctx: ctx, conn: conn, args: args, cmd: s.command(args[0])}}
		conn.run(conn.batch)
		if got := string(conn.out); !strings.HasPrefix(got, "-TRYAGAIN shutting_down: ") {
			t.Errorf("%s: %q", command, got)
		}
	}
}

// At the limit of connections a subscriber keeps its place, however long it has been silent.
func TestRESPSubscriberIsNotEvicted(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		bubble.SetLimit(t, 3*time.Hour)
		s := &server{ctx: t.Context(), limiter: socket.NewLimiter(1)}
		ours, theirs := net.Pipe()
		defer theirs.Close()
		c := newConn(s, ours)
		c.slot, c.sub = s.limiter.Admit(0, func() { t.Error("evicted") }), &subscriber{}
		c.slot.Begin()
		c.phase.Store(2) // it has sent a command
		go c.receive(make([]byte, 1))
		time.Sleep(time.Hour)
		if s.limiter.Admit(0, nil) != nil {
			t.Error("a newcomer has its place")
		}
	})
}

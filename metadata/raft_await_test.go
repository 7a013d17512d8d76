package metadata

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

type slowFSM struct{ raft.MockFSM }

// Apply is slow, but not so slow that all entries exceed the limit of the bubble: a raft that stops may apply any number more.
func (*slowFSM) Apply(*raft.Log) any { time.Sleep(time.Second); return nil }

// Raft never answers what is committed and not yet applied when it stops. The bubble fails if a goroutine still waits.
func TestAwaitLeavesNoGoroutine(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		conf, store, snaps := raft.DefaultConfig(), raft.NewInmemStore(), raft.NewInmemSnapshotStore()
		conf.LocalID, conf.LogOutput = "a", io.Discard
		addr, transport := raft.NewInmemTransport("a")
		if err := raft.BootstrapCluster(conf, store, store, snaps, transport, raft.Configuration{Servers: []raft.Server{{ID: "a", Address: addr}}}); err != nil {
			t.Fatal(err)
		}
		r, err := raft.NewRaft(conf, new(slowFSM), store, store, snaps, transport)
		if err != nil {
			t.Fatal(err)
		}
		<-r.LeaderCh()
		n := &raftNode{Raft: r, ended: make(chan struct{})}
		for range 20 {
			go func() { _ = n.await(t.Context(), r.Apply(nil, 0)) }()
			synctest.Wait()
		}
		if err := r.Shutdown().Error(); err != nil {
			t.Error(err)
		}
		close(n.ended)
	})
}

package node_test

import (
	"testing"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// A node starts and serves while the name that others are to call it by is not known yet.
func TestStartBeforeNameIsKnown(t *testing.T) {
	c := testcluster.Start(t, 0, node.Config{Partitions: 8, Insecure: true, Advertise: "n1.ringcore.invalid"})
	c.Join(func(s *testcluster.Spec) { s.Addr = "0.0.0.0:0" })
	c.Put("key", "value")
	c.WantGet("key", "value")
}

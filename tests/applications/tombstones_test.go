package applications

import (
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

func TestClusterWithOneReplicaCollectsTombstones(t *testing.T) {
	const keys = 40
	s := new(taskShop)
	cfg := node.Config{Partitions: 8, Replicas: 1, Storage: "memory", CompareEvery: 10 * time.Second, Services: []ringcore.Service{s.service()}}
	testcluster.Simulate(t, 2, cfg, func(t *testing.T, c *testcluster.Cluster) {
		s.t = t
		s.c = c
		for i := range keys {
			s.do(fmt.Sprint(i), func(tx *ringcore.Tx) error {
				tx.Put(tx.Key(), []byte("[]"))
				return nil
			})
		}
		c.AwaitRecords("jobs", keys)
		for i := range keys - 1 {
			s.do(fmt.Sprint(i), func(tx *ringcore.Tx) error {
				tx.Delete(tx.Key())
				return nil
			})
		}
		time.Sleep(2 * time.Minute)
		c.AwaitRecords("jobs", 1)
	})
}

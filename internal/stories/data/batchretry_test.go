package data

import (
	"errors"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// The sender of a refused batch runs its commands one by one, under other ids. So its first try must not run after that.
func TestRetriedBatchIsNotRefusedByAFullDisk(t *testing.T) {
	count := typed.Command[int, int]{Service: "tally", Name: "count"}
	tally := typed.Service(count.Service, count.By(typed.Update(func(_ *ringcore.Tx, sum *int, n int) (int, error) {
		*sum += n
		return *sum, nil
	})))
	testcluster.Simulate(t, 3, node.Config{Partitions: 8, Services: []ringcore.Service{tally}}, func(t *testing.T, c *testcluster.Cluster) {
		_, err := count.Do(t.Context(), c.Node(0), "a", 1)
		c.Must(err)
		for _, n := range c.Nodes() {
			c.FillDisk(n)
		}
		time.Sleep(10 * time.Second)

		call, err := count.Call("a", 1)
		c.Must(err)
		batched := wire.BatchedCall{Partition: uint16(c.Node(0).Locate("", call.Key)), Key: call.Key, Body: call.Body}
		retry := wire.Call{ID: 7, Age: time.Millisecond, Flags: wire.CallBatch, Key: call.Key, Body: batched.Append(nil)}
		answered := make(chan error, 1)
		c.Node(0).Parts().Router.Do(wire.OpCommand, wire.ServiceID(count.Service), retry, 0, time.Time{}, func(code wire.Code, _ uint64, body []byte) {
			answered <- wire.Errorf(code, "%s", body)
		})
		err = <-answered
		if errors.Is(err, ringcore.ErrRefused) {
			t.Fatalf("the first try may still run, and the retry gets %v", err)
		}
		c.WantError(err, "make room")
	})
}

package data

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// After a bucket has turned quorum, a write can reach the old leader before that has applied its log.
func TestLeaderAppliesNothingOverANewerRecord(t *testing.T) {
	simulate(t, 3, node.Config{Partitions: 8, Services: service(3, testcluster.Register{})}, func(t *testing.T, c *cluster) {
		n, call := c.LeaderOf("s", "", "k"), wire.Call{Key: []byte("k"), Body: []byte("logged")}
		for range 2 { // the first entry of a term is applied with more care
			time.Sleep(time.Second)
			_, err := n.Command(t.Context(), "s", call)
			c.Must(err)
		}
		plantNewest(t, n, "s", n.Locate("", call.Key), call.Key, []byte("newer"))
		time.Sleep(time.Second)
		call.Quorum = 1
		if got, err := n.Query(t.Context(), "s", call); err != nil || string(got) != "newer" {
			t.Errorf("the leader has %q, %v", got, err)
		}
	})
}

// A listing reads one of two replicas, so each must have what was committed with the help of the third.
func TestListingAfterAFallToTwoReplicas(t *testing.T) {
	simulate(t, 3, node.Config{Partitions: 8}, func(t *testing.T, c *cluster) {
		c.Put("k", "0")
		time.Sleep(time.Second)
		slots := replicas(c, c.Node(0).Locate(testcluster.Bucket, []byte("k")))
		c.Change(admin.ChangeRequest{Kind: "set", Replicas: new(2)})
		c.Cut(slots[0], slots[1])
		acknowledged := 0
		for i := 1; i < 200 && slots[0].KV().Put(t.Context(), testcluster.Bucket, []byte("k"), fmt.Append(nil, i), kv.Options{}) == nil; i++ {
			acknowledged = i
		}
		listing, err := slots[1].KV().Values(t.Context(), testcluster.Bucket, kv.Options{}, func(e *kv.Entry) error {
			if i, _ := strconv.Atoi(string(e.Value)); i < acknowledged {
				t.Errorf("the listing has %d, and %d was acknowledged", i, acknowledged)
			}
			return nil
		})
		t.Logf("listing: %v, %v", listing, err)
		c.Heal()
		c.Settle()
	})
}

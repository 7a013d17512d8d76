package data

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// wantOnAll reads a key from all its replicas, so that the newest stamp wins.
func wantOnAll(t *testing.T, c *cluster, key []byte, want string) {
	t.Helper()
	var got kv.Object
	testcluster.Eventually(t, "all replicas answer", func() (err error) {
		got, err = c.Node(0).KV().Get(t.Context(), testcluster.Bucket, key, kv.Options{R: client.All})
		return err
	})
	if string(got.Value) != want {
		t.Errorf("the value is %q, want %q", got.Value, want)
	}
}

// restartEarlier starts nodes whose clocks were set back while they were down.
func restartEarlier(c *cluster, nodes ...*node.Node) {
	for _, n := range nodes {
		c.Machine(n).SetClock(-time.Minute)
		_, err := c.TryRestart(n)
		c.Must(err)
	}
}

// n3 is cut off, and its time is ahead of the others'. The Go client retries by itself, and other callers resend.
func TestTryAtAnIsolatedNodeHidesNoLaterWrite(t *testing.T) {
	t.Parallel()
	for name, partClocks := range map[string]func(*cluster){
		"it restarts with a later clock": func(c *cluster) {
			n3 := c.Named("n3")
			c.Crash(n3)
			c.Machine(n3).SetClock(time.Hour)
			_, err := c.TryRestart(n3)
			c.Must(err)
		},
		"the others restart with earlier clocks": func(c *cluster) {
			n1, n2, _ := three(c)
			c.Crash(n1)
			c.Crash(n2)
			restartEarlier(c, n1, n2)
		},
	} {
		subStory(t, name, 3, node.Config{Buckets: "quorum"}, func(t *testing.T, c *cluster) {
			key := keyOwnedBy(c.Named("n3"), testcluster.Bucket)
			time.Sleep(10 * time.Second) // no disk has a recent stamp
			c.Isolate(c.Named("n3"))
			partClocks(c)
			time.Sleep(10 * time.Second)
			n1, _, n3 := three(c)
			wantErr(t, n3.KV().Put(t.Context(), testcluster.Bucket, key, []byte("failed"), kv.Options{}), client.ErrQuorum)
			noError(t, c.Client(client.Config{}).Put(t.Context(), testcluster.Bucket, key, []byte("retried"), client.WriteOptions{}))
			c.PutAt(n1, string(key), "later")
			c.Heal()
			wantOnAll(t, c, key, "later")
		})
	}
}

// Package workload puts load on a test cluster, and checks the answers against docs/guarantees.md.
//
//	testcluster.Simulate(t, 3, node.Config{Services: workload.Services()}, func(t *testing.T, c *testcluster.Cluster) {
//		l := workload.Start(t, c, workload.Options{})
//		time.Sleep(time.Second)
//		c.Kill(c.Node(0))
//		…
//		l.Check()
//	})
//
// Each [Kind] of load works on objects: a few keys that share a history. A burst picks an object and makes a few
// calls, each through a door such as RESP's MULTI or the Go client's PutMany. An object with enough calls is
// retired and only read from then on, which keeps histories short and leaves old data behind to be lost.
// The checks are pure functions of an object's calls.
//
// The load uses the buckets redis-1 to redis-9. It assumes that no fault loses acknowledged data by right.
package workload

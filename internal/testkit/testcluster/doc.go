// Package testcluster runs real nodes inside a test: on simulated machines in virtual time ([Simulate]), or on
// this machine's loopback and disk ([Start]). ringcoretest is its public part.
//
// A story says what happens, and nothing about how to wait for it:
//
//	testcluster.Simulate(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
//		c.Put("k", "1")
//		c.Kill(c.Leader("k"))
//		c.WantGet("k", "1")
//	})
//
// A node is known by its name, so any *node.Node that has had the name stands for it. Methods fail the test
// instead of returning errors, unless their name begins with Try.
//
// The seed is [testenv.Seed]. RINGCORE_TEST_LOG=debug (or info, warn) prints the nodes' logs as they are written.
// RINGCORE_SIM_OFF turns fast paths off in all simulated clusters; see [fastpath.Parse].
package testcluster

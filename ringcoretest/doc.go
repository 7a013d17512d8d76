// Package ringcoretest runs a cluster of real nodes inside a test.
//
// [Simulate] gives each node a simulated machine, with a network, a disk and a clock that the test can break. Time
// is virtual, so timeouts and failovers cost no waiting and a slow computer changes no result:
//
//	func TestMine(t *testing.T) {
//		cfg := ringcore.Config{Services: []ringcore.Service{mine}}
//		ringcoretest.Simulate(t, 3, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
//			reply, err := c.Node(0).Command(t.Context(), "mine", ringcore.Call{Key: []byte("k")})
//			…
//			leader := c.Leader("mine", "k")
//			c.Kill(leader)    // a power failure
//			c.Skip(time.Hour) // at once; timers run when they are due
//			c.Restart(leader)
//		})
//	}
//
// [Cluster.RandomFaults] chooses the faults for you, and [Cluster.Repeat] runs your workload meanwhile. A failure
// prints what was done to the cluster and when, a file with the nodes' logs, and a seed. RINGCORE_SIM_SEED=seed
// draws delays and faults from the same source again; goroutines still run in another order, so add -count.
// RINGCORE_TEST_LOG=info or debug prints the logs as they are written. The services' warnings are logged at the end,
// which go test shows with -v or a failure; [Cluster.Warnings] lets a test insist on none.
//
// [CrashAtEachStep] repeats a scenario with a power failure at each of its commits. A [Sandbox] runs single handlers
// without a cluster.
//
// [Start] runs the nodes in real time on loopback, for tests that need real sockets or other processes.
// Package vnodetest checks a vnode without a cluster.
//
// An exact (strongly consistent) service needs a majority of each partition's replicas, so start three nodes if the
// test stops one. Nodes are closed when the test ends. The helpers fail the test instead of returning errors.
//
// # Virtual time
//
// The function given to Simulate runs in a [testing/synctest] bubble, and so do the nodes and your vnodes. The clock
// advances only while all their goroutines wait for a timer, a channel, a sync.WaitGroup or a sync.Cond. Hence:
//
//   - Computing takes no time. A loop that waits for something needs a time.Sleep, even if it sends requests: a read
//     of a local replica never blocks. Use [Eventually] or [Cluster.Repeat]. A clock that has stood still for
//     30 s of real time is reported on stderr.
//   - Do not hold a sync.Mutex over a sleep or a request while another goroutine wants it. The test panics and names
//     the blocked goroutine.
//   - Do not open real sockets, as httptest.NewServer does; the test panics after 10 s. Reach the nodes with
//     [Cluster.Client], [Cluster.HTTPClient] and [Cluster.Dial], and call your own handlers with httptest.NewRecorder.
//   - End your goroutines with the test, for example through t.Context(). Otherwise synctest panics with "blocked
//     goroutines remain".
//   - Create channels, timers and contexts inside, and use the inner t: the outer one's context ends in a fatal error
//     about a "synctest channel". Call t.Run and t.Parallel outside.
//
// Idle time is cheap but not free: three nodes use a few milliseconds of CPU per virtual second. Use [Cluster.Skip]
// to jump over long idle periods.
//
// # Tests that hang
//
// The nodes' timers keep the clock running, so a test that waits for something that never happens would run until go
// test times out. Give it a limit of virtual time with [Cluster.Limit], or give one to all tests with
// RINGCORE_SIM_LIMIT=10m. At its limit the test panics, with its timeline and its waiting goroutines. An idle cluster
// gets through ten minutes in a few seconds.
//
// There is no limit by default, since a long wait for a timer cannot be told from a hang. Instead the same report
// goes to stderr when a test has waited in one place for ten minutes, other than in time.Sleep, and again just before
// go test times out.
//
// # Limits
//
// Goroutines cannot be killed or stopped. A killed node loses its network and disk at once, and is then closed, so its
// vnodes still get Close. A paused node's timers still fire. Variables of your package are shared by all nodes, and
// survive a Kill.
package ringcoretest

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
// [Cluster.RandomFaults] chooses the faults for you, and [Cluster.Repeat] runs your workload meanwhile. A test that
// fails prints a timeline of what was done to the cluster, the path of a file with the nodes' logs, and a random seed.
// To reproduce the failure, set RINGCORE_SIM_SEED to that seed. The seed controls the random delays and faults, but not
// the order in which goroutines run, so you may need several runs: use go test -count.
//
// Set RINGCORE_TEST_LOG to info or debug to print the nodes' logs as they are written. Warnings that the services raise
// do not fail a test. They are logged at its end, which go test shows with -v or after a failure. To fail a test on
// warnings, check that [Cluster.Warnings] is empty.
//
// [CrashAtEachStep] repeats a scenario many times, each time with a power failure at a different commit. A [Sandbox]
// runs single handlers without a cluster.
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
//   - Create channels, timers and contexts inside the function that you pass to Simulate, and use the t that this
//     function receives. Using the context of the outer t causes a fatal error about a "synctest channel". Call t.Run
//     and t.Parallel only outside that function.
//
// Idle time is cheap but not free: three nodes use a few milliseconds of CPU per virtual second. Use [Cluster.Skip]
// to jump over long idle periods.
//
// # Tests that hang
//
// The nodes' timers keep the clock running, so a test that waits for something that never happens would run until go
// test times out. Limit the virtual time of one test with [Cluster.Limit], or of all tests with RINGCORE_SIM_LIMIT=10m.
// A test that reaches its limit panics, and prints its timeline and its waiting goroutines. With an idle cluster, ten
// minutes of virtual time take a few real seconds.
//
// There is no limit by default, since a long wait for a timer cannot be told from a hang. Instead, when a test has been
// blocked in one place for ten minutes of virtual time, other than in time.Sleep, its timeline and waiting goroutines
// are printed to stderr, and the test continues. They are printed again just before go test times out.
//
// # Limits
//
// Go cannot kill or suspend goroutines, so simulated faults differ from real ones in three ways. A killed node loses
// its network and disk at once, but is then closed normally, so the Close hooks of your vnodes are still called. A
// paused node's timers still fire. And your package-level variables are shared by all nodes, and keep their values
// after a Kill.
package ringcoretest

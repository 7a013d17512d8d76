// Package disturbance has the one table of all that can happen to a simulated cluster: each fault, and each thing that an
// operator, a deploy or a caller can do. The matrix in tests/matrix enumerates it, and the random runs draw from it.
//
//	program := &disturbance.Program{}
//	testcluster.Simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster) {
//		stage := disturbance.NewStage(t, c, testenv.Rand(t), program)
//		stage.Begin(disturbance.Named("isolation"), disturbance.Victim{Node: c.Node(0)})
//		stage.Begin(disturbance.Named("join"), disturbance.Victim{})
//		time.Sleep(time.Minute)
//		c.Must(stage.Heal())
//	}, program.Option)
//
// A [Row] is one disturbance. A [Stage] plays rows on a cluster, and remembers what they have changed, such as who should be
// a member. A row begins and stays: a node remains down, or a service paused, until [Stage.Heal]. So a second row can meet
// the first. If the cluster refuses a step of the second, as it does without a majority, the rest of that row waits for Heal.
//
// No row judges anything, and none harms the data of a workload on purpose. What an operator deletes, drops or restores
// belongs to a spare key, or to the service [Bystander].
//
// A test that needs only faults can do without a Stage: see [Inject] and [RandomFaults].
package disturbance

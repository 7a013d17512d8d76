package disturbance

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// Inject begins one of NodeFaults at a random running node, and returns that; nil if none runs.
func Inject(c *testcluster.Cluster, r *rand.Rand, fault Row) (victim *node.Node) {
	if nodes := c.Nodes(); len(nodes) > 0 {
		victim = testcluster.Pick(r, nodes)
		InjectAt(c, r, fault, Victim{Node: victim})
	}
	return victim
}

// InjectAt begins a row of the kinds Faults. [testcluster.Cluster.Recover] ends it, but restarts no worker.
func InjectAt(c *testcluster.Cluster, r *rand.Rand, fault Row, victim Victim) {
	if fault.Kind&Faults == 0 {
		panic(fault.Name + " is no fault, and needs a Stage")
	}
	(&Stage{c: c, rand: r}).play(fault, victim)
}

// RandomFaults injects faults of some kinds, chosen by the seed, for about d. Each lasts seconds, and two may overlap. None
// destroys stored data: with memory storage one node at a time is struck, and has caught up before the next.
// At the end all nodes and workers that ran at the start run again, and the cluster has settled.
//
// Package ringcoretest exports it, so it draws only the faults that it has always drawn.
func RandomFaults(c *testcluster.Cluster, kinds Kinds, d time.Duration) {
	c.World()
	r := c.NextRand()
	nodes := c.Nodes()
	faults := slices.DeleteFunc(slices.Clone(publicFaults), func(f Row) bool { return f.Kind&kinds == 0 })
	overlap := 2
	if c.InMemory() {
		faults = slices.DeleteFunc(faults, func(f Row) bool { return f.Reach == Disrupts })
		overlap = 1
	}
	for end := time.Now().Add(d); time.Now().Before(end); {
		worker := strikeWorker(c, r, kinds)
		for range 1 + r.IntN(overlap) {
			Inject(c, r, testcluster.Pick(r, faults))
			time.Sleep(testcluster.Between(r, 200*time.Millisecond, 15*time.Second))
		}
		c.Recover(nodes...)
		if worker != nil && !worker.Runs() {
			worker.Start()
		}
		if overlap == 1 || r.IntN(2) == 0 {
			c.Settle()
		}
	}
	c.Settle()
	c.AwaitRoom()
}

// strikeWorker may begin a fault at a running worker, which it returns. Without workers it draws nothing from r.
func strikeWorker(c *testcluster.Cluster, r *rand.Rand, kinds Kinds) (struck *testcluster.Worker) {
	workers := c.Workers()
	if len(workers) == 0 || r.IntN(2) == 0 {
		return nil
	}
	fault := testcluster.Pick(r, publicWorkerFaults)
	if fault.Kind&kinds == 0 {
		return nil
	}
	struck = testcluster.Pick(r, workers)
	InjectAt(c, r, fault, Victim{Worker: struck})
	return struck
}

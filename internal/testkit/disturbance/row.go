package disturbance

import (
	"fmt"
	"slices"
	"time"
)

// Table has all disturbances. A new fault, operation or kind of deploy needs a row.
var Table = slices.Concat(publicFaults, publicWorkerFaults, otherFaults, damage, changes, operations, sites, deploys, calls, outages, workerAccess)

// A Row is one disturbance.
type Row struct {
	Name string
	Kind Kinds
	// Planned is set for what an operator or a deploy does on purpose to a cluster that works.
	Planned bool
	// Hits says who can be its victim. It is 0 if the row has none.
	Hits  Roles
	Reach Reach
	// Splits is set if it can act like a split of the network: running nodes take each other for dead. Leaderless data with one
	// replica keeps its guarantees only without that.
	Splits bool
	// Ends is how many nodes' processes it ends at a time. With storage in memory, their records are gone.
	Ends Extent
	// Erases is how many copies of an acknowledged write it destroys on the disks.
	Erases Extent
	// LosesVoter is set if it can destroy a voter's raft log. Until raft has replaced that, another such loss can cost the majority.
	LosesVoter bool
	Needs      Needs
	// Lasts is how long it must stay to show its effect; see Duration.
	Lasts time.Duration
	// Routes are those of the HTTP API through which it changes something, as the OpenAPI document names them.
	Routes []string

	begin func(*scene)
}

// Duration returns Lasts, or else a default. That of a fault outlasts the 30 s after which a worker's try is given up.
func (row Row) Duration() time.Duration {
	switch {
	case row.Lasts > 0:
		return row.Lasts
	case row.Kind&Faults != 0:
		return 35 * time.Second
	}
	return 10 * time.Second
}

// Kinds is a set of kinds of rows. Package ringcoretest exports the values of the first five.
type Kinds uint

// The kinds of rows.
const (
	Crashes Kinds = 1 << iota
	Pauses
	BadLinks
	BadDisks
	BadClocks
	Damage     // to stored files
	Changes    // of the ring
	Operations // all else that an operator does
	Deploys
	Calls   // that go wrong, or that delete something
	Outages // outside the cluster: of the system that tasks call, or of a proxy

	// Faults destroy no stored data, and [testcluster.Cluster.Recover] ends them.
	Faults = Crashes | Pauses | BadLinks | BadDisks | BadClocks
)

// Roles is a set of victims.
type Roles uint

// The roles of victims.
const (
	Leader   Roles = 1 << iota // of a partition
	Follower                   // another replica of that partition
	Voter                      // the leader of the metadata's raft group
	Worker

	AnyNode = Leader | Follower | Voter
)

// Reach says what a row does to the cluster.
type Reach int

// With three replicas, the other nodes must go on serving all keys during Spares, Fails and Hinders.
const (
	Spares   Reach = iota // all nodes work
	Fails                 // the victim is down, or others cannot reach it
	Hinders               // the victim is reached by a majority, but something does not work
	Slows                 // the victim works, slowly
	Disrupts              // majorities may be lost, or work is suspended
)

// Extent is a number of nodes or copies.
type Extent int

// All exceeds the size of any cluster.
const (
	One Extent = 1
	All Extent = 1000
)

// Needs is a set of conditions under which a row is possible.
type Needs uint

// The conditions.
const (
	Disk              Needs = 1 << iota // the records are in files
	TLS                                 // the cluster is secure
	TwoReplicas                         // or more, as the cluster's count
	ThreeReplicas                       // exactly, of all data
	ThreeNodes                          // or more
	SpareNode                           // the cluster has more members than replicas, and more than three
	RoomForANode                        // it has fewer members than MaxNodes
	RoomForAReplica                     // it has more members than replicas, and fewer replicas than five
	RoomForPartitions                   // it has fewer partitions than MaxPartitions
	Releases                            // the Program has Services
	Runs                                // the Program has a Workflow
	Tokens                              // the workers read their token from the file of Program.HireWorkers
	// Calm is for a procedure that is played to its end at once, and so only on a healthy cluster. It can be the first of
	// several rows, and not a later one.
	Calm
)

// Named returns the row of a name. It panics if there is none.
func Named(name string) Row {
	row, found := Find(name)
	if !found {
		panic(fmt.Sprintf("the table of disturbances has no row %q", name))
	}
	return row
}

// Find returns the row of a name.
func Find(name string) (_ Row, found bool) {
	i := slices.IndexFunc(Table, func(row Row) bool { return row.Name == name })
	if i < 0 {
		return Row{}, false
	}
	return Table[i], true
}

// Where returns the rows that meet a condition.
func Where(meets func(Row) bool) []Row {
	return slices.DeleteFunc(slices.Clone(Table), func(row Row) bool { return !meets(row) })
}

// NodeFaults returns the faults of nodes, which [Inject] can begin.
func NodeFaults() []Row {
	return Where(func(row Row) bool { return row.Kind&Faults != 0 && row.Hits != Worker })
}

// Package matrix puts every promise through every disturbance.
//
// A workload is a program and its judge. The judge sees only what a user sees: the replies, the logs and the status, and the
// calls that arrive at the system which tasks call. It complains if something is lost, doubled, late or stuck.
//
// A cell is a cluster and up to three rows of the table in package disturbance. All workloads share its cluster, unless
// its name begins with one. make soak NAME=matrix repeats a cell, given its name as ONLY and the same SEED:
//
//	3 nodes, 2 replicas: drain@leader + kill -9@follower
//
// A trial is one run of a cell. Each complaint is excused by the conditions of a guarantee (excuses_test.go), is listed in
// known-faults.txt, or fails the test.
package matrix

// Package matrix puts every promise through every disturbance.
//
// A workload is a program and its judge. The judge sees only what a user sees: the replies, the logs and the status, and the
// calls that arrive at the system which tasks call. It complains if something is lost, doubled, late or stuck.
//
// A cell is a cluster and up to three rows of the table in package disturbance. All workloads share its cluster. Its name
// says all of it, and make soak NAME=matrix ONLY='…' runs it again:
//
//	3 nodes, 2 replicas: drain@leader + kill -9@follower
//
// A trial is one run of a cell. Each complaint is excused by the conditions of a guarantee (excuses_test.go), is listed in
// known-faults.txt, or fails the test.
package matrix

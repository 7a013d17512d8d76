// Package repair makes a slot complete and equal to its other replicas, when it lacks records or has damaged ones.
//
//	fill.go, pull.go          fill a slot with a copy of one replica, then with what the others have besides
//	backfill.go               does that for a slot that is added, emptied or forced here
//	faults.go, rebuild.go     take reports of damage, set the file aside, salvage what can be read, and fill;
//	                          the journal notes each stage, so that a restart continues it
//	compare*.go, exchange.go  compare two replicas by hash trees, and merge what differs both ways
//	antientropy.go            decides when: in rounds, and soon after a write was missed
//	request.go                compares every record, at an operator's request
//	gc.go                     raises the watermarks below which tombstones go, after all replicas were found equal
//
// Records are only ever merged, so a repair may be repeated or interrupted at any point. A damaged file is never set
// aside unless another replica confirms that it serves the partition.
//
// [Needs] is all that the package uses of the other parts. Its loops and rebuilds are tasks of the env.
package repair

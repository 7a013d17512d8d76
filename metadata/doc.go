// Package metadata holds what the cluster must agree on: members, partition ownership and transfers. A
// small raft group orders [Command] values, the pure function step applies each to the [State], and every
// node publishes the newest State that it knows.
//
// A [Member] is a node as the cluster knows it. A [Transfer] is a step of a replica list in progress, and
// an [Ended] is its outcome. A [Store] holds a node's copy of the State and forwards proposals to the
// leader.
//
// The Store owns these goroutines, and [Store.Close] waits for them and for raft's:
//
//   - persist writes state.json;
//   - follow polls other members when raft does not deliver the State;
//   - announce commits this node's new addresses;
//   - endBallots abandons a switch or a placing that raft does not end in time;
//   - keepRaft restarts raft after its disk has failed, or its log was lost;
//   - lead and govern, on the leader only, manage the ring and the voters.
//
// The package does not detect failures (Config.Up tells it), move data, or import dataplane or vnodes.
package metadata

// Package gossip learns which nodes are probably alive, their addresses, and the newest epoch of the ring.
//
// A [Gossip] runs hashicorp/memberlist (SWIM) over the node's network. Its transport bounds what memberlist accepts,
// and its delegate turns memberlist's callbacks into OnNode and OnEpoch. The Gossip owns one goroutine for those, one
// for rejoining and two that read its sockets; Close waits for them.
//
// Gossip is a hint: it never decides who is a member, or who owns what.
package gossip

// Package feed reads the change feed of an exact bucket, for the Go client and for a node's servers.
//
// Each partition numbers the changes of a watched bucket and keeps them as records. A [Watcher] reads them
// with ordinary queries, so it needs no handling of moves or failovers, and waits for more as any subscriber to a
// query does. The watchers of a [Pool] do that one at a time, and read each other's pages.
package feed

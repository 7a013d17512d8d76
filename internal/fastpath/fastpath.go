// Package fastpath names the optimizations that have a general path beside them, so that tests and benchmarks can
// turn each off. A switch changes how long an answer takes, never the answer.
//
// A node gets its switches in node.Env. A Go client, and a node in a process of its own, get them in the context of Open;
// see [With]. make bench NAME=fastpaths measures what each gains.
package fastpath

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// Off is a set of fast paths that are turned off. In the zero value all are on.
type Off uint32

// The fast paths, each with what happens without it.
const (
	// Connections of nodes and clients.
	Cork         Off = 1 << iota // output is not held until the end of a socket read
	InlineWrites                 // only a connection's writer goroutine writes to it
	Linger                       // requests do not wait for the reply to those in flight
	FrameBatches                 // each message has a frame of its own
	SharedBodies                 // long bodies are copied into the write queue

	// The router.
	ReadNow      // a read of the local replica has an operation, like any other
	ReadBatches  // each read of a pipeline is a request
	WriteBatches // each write of a pipeline is a request and a log entry
	Digests      // each replica sends its whole reply

	// Vnodes and their replicated logs.
	InlineReads     // queries pass through the vnode's worker
	PromptCommands  // commands, effects and log entries run on the vnode's worker
	ProposalBatches // a leader sends each entry as soon as it is proposed
	SpareFollower   // all followers get entries at once
	Leases          // each exact read asks a majority

	// Storage.
	PageIndex   // gets search the file's mapping, and fill no record cache
	RecordCache // each get that misses the memtables reads the file
	HugePages   // memtables and the record cache use ordinary pages
	DirectIO    // the commit log is written through the page cache
	IOUring     // the commit log is written by blocking system calls

	// The RESP server.
	RESPBatches    // each command of a pipeline, and each key of an MGET, has a goroutine
	RESPCoalescing // pipelined updates of one key are committed one by one

	// The Go client.
	ClientBatches // each key of GetMany and PutMany has a goroutine
	LongLine      // long values share the connection of short ones

	// Hedges is in nodes and clients. Without it a read waits for a silent node until that is found to be down, so
	// under faults it may time out.
	Hedges

	// All has every fast path off.
	All Off = 1<<iota - 1
)

// names are in the order of the constants.
var names = []string{
	"cork", "inline-writes", "linger", "frame-batches", "shared-bodies",
	"read-now", "read-batches", "write-batches", "digests",
	"inline-reads", "prompt-commands", "proposal-batches", "spare-follower", "leases",
	"page-index", "record-cache", "huge-pages", "direct-io", "io-uring",
	"resp-batches", "resp-coalescing",
	"client-batches", "long-line",
	"hedges",
}

// Has reports whether path is off.
func (o Off) Has(path Off) bool { return o&path != 0 }

// Each returns the members of o.
func (o Off) Each() (paths []Off) {
	for path := Off(1); path < All; path <<= 1 {
		if o.Has(path) {
			paths = append(paths, path)
		}
	}
	return paths
}

// String returns "none", "all", or names with commas between them.
func (o Off) String() string {
	switch o {
	case 0:
		return "none"
	case All:
		return "all"
	}
	var list []string
	for i, name := range names {
		if o.Has(1 << i) {
			list = append(list, name)
		}
	}
	return strings.Join(list, ",")
}

// Parse is the inverse of String. The empty string means "none".
func Parse(s string) (o Off, err error) {
	switch s {
	case "", "none":
		return 0, nil
	case "all":
		return All, nil
	}
	for name := range strings.SplitSeq(s, ",") {
		i := slices.Index(names, strings.TrimSpace(name))
		if i < 0 {
			return 0, fmt.Errorf("unknown fast path %q: use none, all, or some of %s", name, strings.Join(names, ","))
		}
		o |= 1 << i
	}
	return o, nil
}

// Random returns the empty set in half of all calls, since that is what users run. Otherwise each path is off with
// one probability, which is itself random, so that both small and large sets occur.
func Random(r *rand.Rand) (o Off) {
	if r.IntN(2) == 0 {
		return 0
	}
	p := r.Float64()
	for _, path := range All.Each() {
		if r.Float64() < p {
			o |= path
		}
	}
	return o
}

type contextKey struct{}

// With returns a context for Open of a client or node, which keeps the switches out of the public Config.
func With(ctx context.Context, o Off) context.Context { return context.WithValue(ctx, contextKey{}, o) }

// From returns the set that With has put into ctx, or the empty one.
func From(ctx context.Context) Off {
	o, _ := ctx.Value(contextKey{}).(Off)
	return o
}

package node

import (
	"context"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/network"
	"github.com/ringcore/ringcore/internal/node/indexes"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/platform/clustertime"
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/internal/services/index"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// Env is what tests may replace around a node. The zero value is the operating system.
// The wall clock is Config.Now.
type Env struct {
	Network network.Network
	Files   vfs.FS // of the vnodes
	// BeforeRaftWrite may delay or fail the writes to raft's log, which bypass Files.
	BeforeRaftWrite func(path string) error
	// RaftSnapshotAfter is metadata.Config.SnapshotAfter.
	RaftSnapshotAfter uint64
	// RaftApplied is metadata.Config.Applied.
	RaftApplied func(cluster string, generation, index, term uint64)
	// AwaitRunning blocks while a simulated process is paused, since its timers still fire.
	AwaitRunning func(context.Context)
	// Skips is the idle time that the simulation has left out.
	Skips *clustertime.Skips
	// Witness is told of each command and task.
	Witness contain.Witness

	Off fastpath.Off // the fast paths that are not used

	Undeclared bool // the node declares no services, like one of an older version
}

// raftWitness returns the metadata.Config.Applied of a core; nil outside of tests.
func (c *core) raftWitness(cluster string) func(index, term uint64) {
	witness := c.n.env.RaftApplied
	if witness == nil {
		return nil
	}
	return func(index, term uint64) { witness(cluster, c.generation.N, index, term) }
}

// Parts returns the components of the node, for tests; nil while it belongs to no cluster.
func (n *Node) Parts() *view.Cluster {
	if c := n.core.Load(); c != nil {
		return c.view.Newest()
	}
	return nil
}

// UnfilledIndexes returns the indexes whose fill or repair the node waits for, for simulations.
func (n *Node) UnfilledIndexes() (unfilled []index.ID) {
	c := n.core.Load()
	if c == nil {
		return nil
	}
	for _, id := range c.indexes.All {
		if indexes.NeedsFill(c.meta.State(), id) {
			unfilled = append(unfilled, id)
		}
	}
	return unfilled
}

// Name is the node's name.
func (n *Node) Name() string { return n.cfg.Name }

// Handle is the type beneath ringcore.Node, so that packages of this module can convert between the two.
type Handle struct{ node *Node }

// Handle returns the node's only Handle.
func (n *Node) Handle() *Handle { return &n.handle }

// Node returns the node of h.
func (h *Handle) Node() *Node { return h.node }

// otherFiles is about how many files a node needs besides those of its stores and clients:
// logs, metadata, listeners and connections to members.
const otherFiles = 128

// resources limits the memory and connections that callers can occupy.
type resources struct {
	budget *memory.Budget  // memory for requests and replies, on all listeners
	parked *socket.Limiter // connections waiting for the node to have a cluster
}

// setLimits sizes the node's resources by what the process may use, and logs the result.
func (n *Node) setLimits() {
	shares := memory.Share(memory.Allowed())
	conns := socket.ProcessLimits()
	n.resources = resources{budget: memory.NewBudget(shares.Messages), parked: socket.NewLimiter(conns.Handshakes)}
	n.log.Info("limits", "open_files", socket.Files(),
		"resp_clients", conns.RESP, "http_clients", conns.HTTP, "event_streams", conns.Streams,
		"node_clients", conns.Clients, "request_memory_mib", shares.Messages>>20)
}

// Bounds of the store files that stay open. Each has two mappings, of which Linux allows 65,530.
const leastStoreFiles, mostStoreFiles = 128, 8192

// storeFiles returns how many files of stores may stay open, and warns if the descriptors that are not
// reserved for clients are too few for all. Opening one again reads all of it.
func (n *Node) storeFiles(stores int) int {
	files := socket.Files()
	bytes := memory.Allowed()
	if needed := filesNeeded(stores, files, bytes); needed > files {
		n.log.Warn("the limit of open files is too low for this ring: raise it (ulimit -n, LimitNOFILE)",
			"open_files", files, "needed", needed)
	}
	room := roomForStores(files, bytes)
	open := room / 2 // until some are closed, twice as many may be open
	if stores < room {
		open = max(open, stores+1) // with that of the consensus log
	}
	return min(max(open, leastStoreFiles), mostStoreFiles)
}

// roomForStores returns how many descriptors are left for stores in a process with these limits of files and memory.
func roomForStores(files int, bytes int64) int {
	conns := socket.LimitsFor(files, bytes)
	return files - conns.Total() - conns.Streams - otherFiles
}

// filesNeeded returns files if that limit suffices for the stores, and else a higher one that does.
// It searches, because the share that is reserved for clients grows with the limit.
func filesNeeded(stores, files int, bytes int64) int {
	const step = 1024
	wanted := min(stores+1, 2*mostStoreFiles) // more room would keep no more files open
	for roomForStores(files, bytes) < wanted {
		files += step - files%step
	}
	return files
}

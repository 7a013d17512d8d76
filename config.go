package ringcore

import (
	"errors"
	"flag"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/metadata"
)

// Config configures a node. Only Dir is required.
type Config struct {
	Dir  string // data directory; only one node can use it at a time
	Name string // unique in the cluster; the host name if empty

	Addr       string // for other nodes and Go clients; 127.0.0.1:7400 if empty
	GossipAddr string // Addr's port + 1 if empty
	HTTPAddr   string // Addr's port + 2 if empty; "off" for none
	RESPAddr   string // for Redis clients; Addr's port + 3 if empty; "off" for none
	Advertise  string // host that other nodes dial, if it differs from Addr's
	Insecure   bool   // allow non-loopback addresses without TLS

	// HTTPHosts lists the names that the node accepts in the Host header of HTTP requests without TLS. The check protects
	// against DNS rebinding. List the name under which you open the web console, such as ringcore.example.com. IP
	// addresses and localhost are always accepted.
	//
	// A node that listens on a non-loopback address also accepts the name in Advertise. If HTTPHosts is empty, such a node
	// rejects only requests that come from a browser and use another public DNS name. A name is not public if it has no
	// dot, or ends in .local, .internal or .svc.
	HTTPHosts []string
	// HTTPOrigins lists the origins, such as https://app.example, whose pages may call the methods of services.
	HTTPOrigins []string

	// CertsDir holds ca.crt, node.crt and node.key, as `ringcore certs` makes them. With it all listeners speak TLS 1.3,
	// and nodes and clients must authenticate. The files are reread when they change. If Insecure is set too, the node
	// also accepts plain text, which lets you secure a running cluster node by node.
	CertsDir string
	// JoinToken is a token from `ringcore certs token`. If the node has no certificate yet, Open
	// waits until a member in Join has issued one. With a token, CertsDir defaults to Dir/certs.
	JoinToken string

	// Join lists seeds: the Addr of one or more nodes of the cluster, which may include this node. A new node joins their
	// cluster instead of creating its own. If no seed has a cluster yet, it waits for [Node.InitCluster]. A node that is a
	// member already uses the seeds only to find the other members.
	Join []string

	Zone       string // failure domain, such as a rack; replicas are spread over zones
	Weight     int    // share of the ring relative to other nodes'; 1 if 0
	Partitions int    // ring size, if this node creates the cluster: a power of two, 8 to 4096; 64 if 0
	Replicas   int    // replicas per partition, if this node creates the cluster; 3 if 0
	Storage    string // "disk" or "memory"; "disk" if empty

	// Buckets is the default consistency mode of the key/value store's buckets: "exact" (linearizable, through a leader
	// for each partition) or "quorum" (leaderless). It is used only if this node creates the cluster. If it is empty,
	// buckets are exact provided that the cluster has two or more replicas. "quorum" also turns off hash tags, by which
	// keys such as "{ann}.cart" and "{ann}.orders" are placed in the same partition.
	Buckets string

	// DiskLow and DiskCritical are thresholds for the free space on Dir's disk: "10GiB", "10%", or "0" to reserve only
	// what the node needs to finish its work. Below DiskLow (default 10%, at most 10 GiB) no partitions are moved to this
	// node. Below DiskCritical (default 3%, at most 2 GiB) the node refuses commands and writes from other replicas, but
	// still serves reads.
	DiskLow      string
	DiskCritical string

	// AcceptLoss makes the node serve data that has only one replica, even though some writes to that data may be missing.
	// Set it only to get out of one of these cases:
	//
	//   - Another node took writes for this one while it was down, and is now unreachable. Without AcceptLoss, those
	//     partitions are unavailable. With it, they lack those writes until that node returns.
	//   - The node's files are older than they were when it last ran, as after a disk snapshot is restored, or its
	//     commit log lacks writes. Without AcceptLoss, the node does not start, or those partitions are unavailable.
	AcceptLoss bool
	// HintBytes limits the rate of hinted handoff, in which a node delivers the writes that it has kept for another node
	// while that node was down. It is in bytes per second; 64 MiB if 0.
	HintBytes int64

	// NoLeases turns off leader leases. Normally a partition's leader answers exact (strongly consistent) reads by itself
	// while its time-based lease lasts. With NoLeases, this node confirms each such read with a majority of the replicas,
	// which costs a round trip. Set it on all nodes if their clocks can stand still, as in a paused virtual machine.
	NoLeases bool

	// CompareEvery is the anti-entropy interval: how often the replicas of each partition are compared; 10 minutes if 0,
	// never if negative. They are also compared when a node comes back after an outage. Tombstones (the markers that
	// deleted keys leave) use space until all replicas have been compared twice.
	CompareEvery time.Duration

	// BackgroundIOPS limits the disk operations per second, of up to 64 KiB each, that background work uses in all; 300 if
	// 0. That work is the check for damaged files, expiry, anti-entropy and compaction. A tenth of the volume's IOPS is a
	// good value. Reads from the page cache do not count. The limit works only on Linux.
	BackgroundIOPS int

	// WriteBuffer is how many bytes of written records the node collects in memory before it moves them to its files; if 0,
	// an eighth of the memory, up to 192 MiB. A larger buffer saves disk operations, but makes a start after a crash slower,
	// because the commit log and the time between flushes grow with it. WriteBuffer may be from 16 MiB to 2 GiB, and at most
	// a quarter of the memory that the process may use. The buffer lies outside Go's heap, and may take up to 1.5 times
	// this size.
	WriteBuffer int64

	// VoterPatience is how long a raft voter may be unreachable before another member replaces it as a voter; 30 s if 0,
	// forever if negative. The unreachable node remains a member and keeps its data.
	VoterPatience time.Duration

	// HandlerLimit is how long a command, a query or a hook may run; 2 minutes if 0, unlimited if negative. After that the
	// handler is abandoned: it can no longer write, and its partition serves other calls again. The caller gets an error.
	// If a timer or a message ran the handler, that timer or message is parked (dead-lettered).
	HandlerLimit time.Duration
	// TaskLimit is how long one try (attempt) of a task (background job) may run on this node. A positive value caps all
	// tasks, even those that declare a longer Timeout or a Heartbeat. With a negative value, the node sets no limit. A
	// task's own Timeout applies in either case.
	//
	// If TaskLimit is 0, the task's declaration decides. A task with a Timeout may run until that Timeout. A task with a
	// Heartbeat and no Timeout may run for as long as it sends heartbeats. Any other task may run for 30 minutes.
	TaskLimit time.Duration
	// TaskGrace is how long Node.Drain and a stop signal wait for running tasks, and how long a planned change of leader waits
	// for WhileLeading to return: 25 seconds if 0, not at all if negative.
	TaskGrace time.Duration
	// ShutdownDelay is how long the node keeps serving, with a failing /readyz, before Close or a leave stops it.
	// Set it above the time that your load balancer needs to drop a node.
	ShutdownDelay time.Duration
	// LeaveOnStop makes Shutdown and a stop signal leave the cluster, for a node that never comes back, such as a pod without a
	// disk. The node first hands its partitions over to the other members. That may take three quarters of the time that
	// Shutdown has left once its servers have stopped, or a minute if its context has no deadline. If the leave fails, the
	// node logs why and stops, and is still a member. Close never leaves the cluster.
	LeaveOnStop bool
	// KeepCrashOutput must be set by a program that calls debug.SetCrashOutput itself. By default, a node with Services
	// calls that function, which replaces the program's setting. The node does so to get crash reports into its data
	// directory, from which it learns after a restart which handler crashed the process.
	KeepCrashOutput bool

	// Capabilities declares the versioned features of the program's services, for rolling upgrades.
	// Node.Capability and Tx.Capability report the version that all members support. Names must
	// differ from the built-in ones, and by convention begin with the service's name.
	Capabilities []Capability
	// Hold keeps capabilities, including built-in ones, at an older version: it maps a name to the highest version that
	// this node offers. The cluster uses only what all members offer, so setting Hold on a single node keeps a new feature
	// turned off in the whole cluster. Use it during an upgrade, so that you can still roll back.
	Hold map[string]int
	// Pause names the services that this node starts paused; "all" stands for every service. Their timers, tasks and
	// incoming messages do not run on this node until `ringcore service resume`. Their commands and queries are served as
	// usual.
	Pause []string
	// Version is the program's version, shown to operators; this module's version if empty.
	Version string

	Services  []Service    // run in addition to the key/value service; must be the same on every node
	WithoutKV bool         // disables the key/value service, its HTTP routes and RESP
	Logger    *slog.Logger // slog.Default() if nil

	// Tracer receives the spans of requests, deferred calls, workflows and handoffs. For OpenTelemetry, set it to
	// ringcoreotel.Tracer(provider). A trace enters through a call's context, the HTTP traceparent header or a Go
	// client's request, and propagates to every node involved. If Tracer is nil, tracing is off and costs nothing.
	Tracer Tracer

	// Now is the wall clock from which the timestamps of writes are taken; time.Now if nil. Tests set it to simulate clock
	// skew.
	Now func() time.Time

	// Failpoint is called at the steps of a transfer; see wire.Failpoint. For tests only.
	Failpoint func(wire.Failpoint) error

	// OneMachine shortens timeouts for nodes that share a machine, as in tests and dev clusters.
	// It also makes "0" the default of DiskLow.
	OneMachine bool
}

// Capability is a versioned feature whose support differs between releases; see Config.Capabilities. It has the fields
// Name, Oldest, Newest and Lasting, and the method Check. See [metadata.Capability].
type Capability = metadata.Capability

// ErrExposed means that the node is configured to listen on an address that other machines can reach, but without TLS.
// Set Config.CertsDir to turn TLS on, or Config.Insecure to allow plain text.
var ErrExposed = node.ErrExposed

// Check returns the error that Open would return for c, without looking at the data
// directory, the network or the cluster.
func (c Config) Check() error { return node.Config(c).Check() }

// Flags registers on fs the flags that most programs embedding a node need, named as in `ringcore start`: --data-dir,
// --name, --addr, --join, --advertise, --insecure, --zone, --weight, --storage, --partitions, --replicas, --accept-loss,
// --certs-dir, --join-token and --hold. The current values of c are the defaults. If fs already has a flag named hold,
// Flags leaves that one alone.
//
// Later releases will add no flags to this list, because package flag would panic in a program that defines one of the same
// name. Bind any other field yourself:
//
//	fs.StringVar(&cfg.HTTPAddr, "http-addr", cfg.HTTPAddr, "address for the ringcore command, or off")
func (c *Config) Flags(fs *flag.FlagSet) {
	fs.StringVar(&c.Dir, "data-dir", c.Dir, "folder for what the node keeps (required)")
	fs.StringVar(&c.Name, "name", c.Name, "name of the node, unique in the cluster; the host name if empty")
	addr := c.Addr
	if addr == "" {
		addr = "127.0.0.1:7400"
	}
	fs.StringVar(&c.Addr, "addr", addr, "address for other nodes and Go clients; gossip, HTTP and RESP follow on the next ports")
	var seeds []string
	fs.Func("join", "addresses of members of the cluster to join, with commas between", func(s string) error {
		seeds = append(seeds, strings.Split(s, ",")...)
		c.Join = seeds
		return nil
	})
	fs.StringVar(&c.Advertise, "advertise", c.Advertise, "host that others dial, if it is not that of --addr")
	fs.BoolVar(&c.Insecure, "insecure", c.Insecure, "listen on other addresses than loopback, though nothing is encrypted")
	fs.StringVar(&c.CertsDir, "certs-dir", c.CertsDir, "folder with ca.crt, node.crt and node.key: turns on TLS and authentication")
	fs.Func("join-token", "one-time token that gets this node its certificate from a member in --join", func(s string) error {
		c.JoinToken = s // not a StringVar, whose default the help would print
		return nil
	})
	fs.StringVar(&c.Zone, "zone", c.Zone, "where the node stands; replicas are spread over zones")
	fs.IntVar(&c.Weight, "weight", c.Weight, "share of the ring relative to other nodes'; 1 if 0")
	fs.StringVar(&c.Storage, "storage", c.Storage, "disk or memory; disk if empty")
	fs.IntVar(&c.Partitions, "partitions", c.Partitions, "partitions of a new cluster; 64 if 0")
	fs.IntVar(&c.Replicas, "replicas", c.Replicas, "replicas of each partition in a new cluster; 3 if 0")
	fs.BoolVar(&c.AcceptLoss, "accept-loss", c.AcceptLoss, "answer although what other nodes hold for this one may never come")
	if fs.Lookup("hold") == nil {
		c.holdFlag(fs)
	}
}

func (c *Config) holdFlag(fs *flag.FlagSet) {
	held := make(map[string]int)
	fs.Func("hold", "NAME=VERSION, with commas between: cap a capability, to keep rollback possible", func(s string) error {
		for hold := range strings.SplitSeq(s, ",") {
			name, text, _ := strings.Cut(hold, "=")
			version, err := strconv.Atoi(text)
			if err != nil {
				return errors.New("write NAME=VERSION, as in metadata=2")
			}
			held[name] = version
		}
		c.Hold = held
		return nil
	})
}

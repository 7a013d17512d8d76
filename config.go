package ringcore

import (
	"flag"
	"log/slog"
	"strings"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/metadata"
)

// Config says how a node runs. Only Dir is required.
type Config struct {
	Dir  string // data directory, of one node at a time
	Name string // unique in the cluster; the host name if empty

	Addr       string // raft, commands, handoff and clients; 127.0.0.1:7400 if empty
	GossipAddr string // Addr's port + 1 if empty
	HTTPAddr   string // + 2 if empty; "off" for none
	RESPAddr   string // + 3 if empty; "off" for none
	Advertise  string // host that others dial, if it is not that of Addr
	Insecure   bool   // allow other addresses than loopback, without TLS

	// HTTPHosts are the only names, besides localhost and the advertised one, under which plain
	// HTTP is served. If empty, a node beyond loopback refuses other public names to browsers only.
	HTTPHosts []string

	// CertsDir holds ca.crt, node.crt and node.key, as `ringcore certs` makes them. With it all
	// listeners speak TLS 1.3, and nodes and clients must authenticate. The files are reread when they
	// change. With Insecure too, plain text is still accepted, to secure a running cluster.
	CertsDir string
	// JoinToken, from `ringcore certs token`, has Open wait for a certificate from a member in
	// Join, unless the node has one. CertsDir is Dir/certs then, if empty.
	JoinToken string

	// Join names the Addr of any members of a cluster. A node that belongs to none yet
	// joins that one instead of making its own; later they serve to find the others.
	Join []string

	Zone       string // where the node stands; replicas are spread over zones
	Weight     int    // share of the ring relative to other nodes'; 1 if 0
	Partitions int    // of a cluster that is born here, a power of two from 8 to 4096; 64 if 0
	Replicas   int    // of each partition in a cluster that is born here; 3 if 0
	Storage    string // "disk", also if empty, or "memory"

	// Free room on the disk of Dir: "10GiB", "10%", or "0" for nothing but what the
	// node needs to finish its work. With less than DiskLow (10 % and at most 10 GiB
	// if empty) no partitions move here; with less than DiskCritical (3 % and at most
	// 2 GiB) commands and what other replicas send are refused, and reads go on.
	DiskLow      string
	DiskCritical string

	// AcceptLoss lets slots with one replica answer although a node that has taken writes
	// for them, or may have, cannot be reached: what it holds is missing until it is back.
	AcceptLoss bool
	HintBytes  int64 // of hints that the node sends to their owners in a second; 64 MiB if 0

	// CompareEvery is how often the replicas of each partition are compared, besides
	// when a node comes back; 10 minutes if 0, never if negative. Deleted records take up
	// room until all replicas have been compared twice.
	CompareEvery time.Duration

	// VoterPatience is for how long one of raft's voters may be silent before another member
	// votes in its place; 30 s if 0, for ever if negative. It stays a member, with its data.
	VoterPatience time.Duration

	// Capabilities are what the program's services can do in this version that other
	// versions may not: Node.Capability and Tx.Capability say what all members can. Names
	// that the core does not use; those of services begin with the service's by custom.
	Capabilities []Capability
	// Hold keeps capabilities, the core's too, at a version below the newest: the node
	// offers no more than that, so no member uses more, and the one before can come back.
	Hold map[string]int
	// Version is that of the program, for people; this module's if empty.
	Version string

	Services  []Service    // besides the key/value service, the same on every node
	WithoutKV bool         // leaves out the key/value service and its doors
	Logger    *slog.Logger // slog.Default() if nil

	// Tracer is told what the node does for requests that are traced, and of handoffs. A trace
	// comes in by the header traceparent of HTTP, with a Go client's request, or by WithTrace, and
	// goes on to all nodes that take part. Nothing is traced, at no cost, if nil.
	Tracer Tracer

	// Now is the wall clock from which stamps are made; time.Now if nil. For tests: a node
	// whose clock is wrong must do no harm.
	Now func() time.Time

	// Failpoint is told of the steps of transfers; see wire.Failpoint. For tests only.
	Failpoint func(wire.Failpoint) error

	// OneMachine shortens the waits for nodes that share a machine: tests and dev clusters.
	OneMachine bool
}

// Capability is something that nodes of one version can do and those of another cannot,
// or do otherwise; see Config.Capabilities.
type Capability = metadata.Capability

// ErrExposed reports an address that other machines can reach, without CertsDir or Insecure.
var ErrExposed = node.ErrExposed

// Check returns the error that Open would return for c, without looking at the data
// directory, the network or the cluster.
func (c Config) Check() error { return node.Config(c).Check() }

// Flags adds to fs the flags that most programs with a node in them want, named as those
// of `ringcore start`: --data-dir, --name, --addr, --join, --advertise, --insecure, --zone,
// --weight, --storage, --partitions, --replicas, --accept-loss, --certs-dir and --join-token.
// What c has already is their default.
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
	fs.IntVar(&c.Partitions, "partitions", c.Partitions, "partitions of a cluster that is born here; 64 if 0")
	fs.IntVar(&c.Replicas, "replicas", c.Replicas, "replicas of each partition in a cluster that is born here; 3 if 0")
	fs.BoolVar(&c.AcceptLoss, "accept-loss", c.AcceptLoss, "answer although what other nodes hold for this one may never come")
}

package node

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"regexp"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/writebuffer"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Config is ringcore.Config, which documents the fields. The root converts one into the
// other, so the compiler keeps them equal.
type Config struct {
	Dir             string
	Name            string
	Addr            string
	GossipAddr      string
	HTTPAddr        string
	RESPAddr        string
	Advertise       string
	Insecure        bool
	HTTPHosts       []string
	HTTPOrigins     []string
	CertsDir        string
	JoinToken       string
	Join            []string
	Zone            string
	Weight          int
	Partitions      int
	Replicas        int
	Storage         string
	Buckets         string
	DiskLow         string
	DiskCritical    string
	AcceptLoss      bool
	HintBytes       int64
	NoLeases        bool
	CompareEvery    time.Duration
	BackgroundIOPS  int
	WriteBuffer     int64
	VoterPatience   time.Duration
	HandlerLimit    time.Duration
	TaskLimit       time.Duration
	TaskGrace       time.Duration
	ShutdownDelay   time.Duration
	LeaveOnStop     bool
	KeepCrashOutput bool
	Capabilities    []metadata.Capability
	Hold            map[string]int
	Pause           []string
	Version         string
	Services        []vnodes.Service
	WithoutKV       bool
	Logger          *slog.Logger
	Tracer          wire.Tracer
	Now             func() time.Time
	Failpoint       func(wire.Failpoint) error
	OneMachine      bool
}

const off = "off"

// ErrExposed reports an address that other machines reach, without CertsDir or Insecure.
var ErrExposed = errors.New("reachable from other machines, and nothing that travels there is encrypted yet: " +
	"use TLS (--certs-dir), listen on 127.0.0.1, or say that the network is yours alone (--insecure)")

// withDefaults applies the defaults and validates the result.
func (c Config) withDefaults() (Config, error) {
	if c.Dir == "" {
		return c, fmt.Errorf("the data directory is missing: say where the node may keep its files")
	}
	if c.Name == "" {
		host, err := os.Hostname()
		if err != nil {
			return c, fmt.Errorf("find the host name, to name the node: %w", err)
		}
		c.Name = host
	}
	if err := wire.CheckName(c.Name); err != nil {
		return c, fmt.Errorf("node name (--name) %w", err)
	}
	c.Addr = cmp.Or(c.Addr, "127.0.0.1:7400")
	c.Join = trimmed(c.Join)
	c.HTTPHosts = trimmed(c.HTTPHosts)
	c.HTTPOrigins = trimmed(c.HTTPOrigins)
	c.Pause = trimmed(c.Pause)
	if err := c.checkAddrs(); err != nil { // first: the default ports derive from Addr
		return c, err
	}
	for _, a := range []struct {
		addr *string
		off  int
	}{{&c.GossipAddr, 1}, {&c.HTTPAddr, 2}, {&c.RESPAddr, 3}} {
		if *a.addr == "" {
			next, err := portAfter(c.Addr, a.off)
			if err != nil {
				return c, err
			}
			*a.addr = next
		}
	}
	c.Partitions = cmp.Or(c.Partitions, ring.DefaultPartitions)
	c.Replicas = cmp.Or(c.Replicas, ring.DefaultReplicas)
	c.Weight = cmp.Or(c.Weight, 1)
	c.Logger = cmp.Or(c.Logger, slog.Default())
	if err := c.withJoinToken(); err != nil {
		return c, err
	}
	return c, c.check()
}

// Check implements ringcore.Config.Check.
func (c Config) Check() error {
	_, err := c.withDefaults()
	return err
}

func (c *Config) check() error {
	switch {
	case !ring.ValidPartitions(c.Partitions):
		return fmt.Errorf("%d partitions: must be a power of two from %d to %d", c.Partitions, ring.MinPartitions, ring.MaxPartitions)
	case c.Replicas < 1 || c.Replicas > ring.MaxReplicas:
		return fmt.Errorf("%d replicas: must be 1 to %d", c.Replicas, ring.MaxReplicas)
	case c.BackgroundIOPS != 0 && c.BackgroundIOPS < 10:
		return fmt.Errorf("--background-iops is %d: it must be at least 10 so that repair and expiry make progress, or 0 for 300", c.BackgroundIOPS)
	case c.HintBytes < 0:
		return fmt.Errorf("%d bytes of hints a second: must be more than 0, or 0 for 64 MiB", c.HintBytes)
	case c.HandlerLimit > 0 && c.HandlerLimit < time.Second, c.TaskLimit > 0 && c.TaskLimit < time.Second:
		return errors.New("--handler-limit and --task-limit must be at least 1s, or negative for no limit")
	case c.Weight < 1:
		return fmt.Errorf("weight %d: must be at least 1", c.Weight)
	case c.Storage != "" && c.Storage != "disk" && c.Storage != "memory":
		return fmt.Errorf("storage %q: must be disk or memory", c.Storage)
	}
	if _, _, err := c.diskThresholds(); err != nil {
		return err
	}
	if err := writebuffer.Check(c.WriteBuffer, memory.Allowed()); err != nil {
		return err
	}
	if err := c.checkBuckets(); err != nil {
		return err
	}
	if err := c.checkPause(); err != nil {
		return err
	}
	if err := c.checkDistinct(); err != nil {
		return err
	}
	if err := wire.CheckText(c.Zone); err != nil {
		return fmt.Errorf("zone (--zone) %w", err)
	}
	if c.Insecure || c.CertsDir != "" {
		return nil
	}
	for _, l := range c.listenAddrs() {
		if l.addr != off && !loopback(l.addr) {
			return fmt.Errorf("%s %s is %w", l.flag, l.addr, ErrExposed)
		}
	}
	return nil
}

// checkDistinct refuses two listeners on one address.
func (c *Config) checkDistinct() error {
	flags := make(map[string]string)
	for _, l := range c.listenAddrs() {
		if other, taken := flags[l.addr]; taken && l.addr != off && !strings.HasSuffix(l.addr, ":0") {
			return fmt.Errorf("%s and %s are both %s: give each a port of its own", other, l.flag, l.addr)
		}
		flags[l.addr] = l.flag
	}
	return nil
}

// listenAddrs returns the listen addresses with the names of their flags.
func (c *Config) listenAddrs() []struct{ flag, addr string } {
	return []struct{ flag, addr string }{{"--addr", c.Addr}, {"--gossip-addr", c.GossipAddr}, {"--http-addr", c.HTTPAddr}, {"--resp-addr", c.RESPAddr}}
}

// trimmed trims spaces and drops empty items, as left by splitting "a, b,".
func trimmed(items []string) []string {
	var list []string
	for _, item := range items {
		item = strings.TrimSpace(item)
		if item != "" {
			list = append(list, item)
		}
	}
	return list
}

// checkAddrs checks the syntax of every address in c.
func (c *Config) checkAddrs() error {
	for i, l := range c.listenAddrs() {
		if l.addr == "" || l.addr == off && i >= 2 {
			continue
		}
		if err := wire.CheckListen(l.addr); err != nil {
			return fmt.Errorf("%s: %w", l.flag, err)
		}
	}
	if c.Advertise != "" {
		if err := wire.CheckHost(c.Advertise); err != nil {
			return fmt.Errorf("--advertise: %w", err)
		}
	}
	for _, host := range c.HTTPHosts {
		if err := wire.CheckHost(host); err != nil {
			return fmt.Errorf("--http-hosts: %w", err)
		}
	}
	for _, origin := range c.HTTPOrigins {
		if !originForm.MatchString(origin) || defaultPort.MatchString(origin) {
			return fmt.Errorf("--http-origins: %q is not an origin as browsers send it: write https://app.example or http://localhost:5173, "+
				"in lower case, without a path, a wildcard or the default port", origin)
		}
	}
	for _, seed := range c.Join {
		if err := wire.CheckAddr(seed); err != nil {
			return fmt.Errorf("--join: %w", err)
		}
	}
	return nil
}

// diskThresholds parses DiskLow and DiskCritical.
func (c *Config) diskThresholds() (low, critical storage.Mark, err error) {
	lowText := c.DiskLow
	if c.OneMachine {
		lowText = cmp.Or(lowText, "0") // the nodes share a disk, so no other has more room
	}
	low, err = storage.ParseMark(lowText)
	if err == nil {
		critical, err = storage.ParseMark(c.DiskCritical)
	}
	if err != nil {
		return low, critical, fmt.Errorf("free room on the disk: %w", err)
	}
	return low, critical, nil
}

func loopback(addr string) bool {
	host := hostOf(addr)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// portAfter adds n to the port of addr. Port 0 (any free port) stays 0.
func portAfter(addr string, n int) (string, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return "", err
	}
	num, err := strconv.Atoi(port)
	if err != nil || num+n > 65535 {
		return "", fmt.Errorf("address %q: the port must be a number up to %d", addr, 65535-n)
	}
	if num > 0 {
		num += n
	}
	return net.JoinHostPort(host, strconv.Itoa(num)), nil
}

// advertised returns the address that other nodes dial to reach the listener at addr.
func (c *Config) advertised(addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}
	switch ip := net.ParseIP(host); {
	case c.Advertise != "":
		host = c.Advertise
	case ip != nil && ip.IsUnspecified():
		if name, err := os.Hostname(); err == nil {
			host = name
		}
	}
	return net.JoinHostPort(host, port)
}

// The values of Config.Buckets.
const (
	bucketsExact  = "exact"
	bucketsQuorum = "quorum"
)

// birth returns the first State of the cluster that self creates. With quorum buckets or a hold it is one
// that older versions can join.
func (c *Config) birth(self metadata.Member) *metadata.State {
	first := metadata.Birth(self, c.Partitions, c.Replicas)
	if c.Buckets == bucketsQuorum || c.holdsExact() {
		return first
	}
	return first.WithHashTags(c.Buckets == bucketsExact || c.Replicas > 1)
}

// holdsExact reports whether c.Hold rules out exact buckets.
func (c *Config) holdsExact() bool {
	below := func(name string, need int) bool {
		version, held := c.Hold[name]
		return held && version < need
	}
	return below(metadata.MetadataCapability, metadata.PolicyVersion) || below(metadata.ExactCapability, 1)
}

func (c *Config) checkBuckets() error {
	switch {
	case c.Buckets != "" && c.Buckets != bucketsExact && c.Buckets != bucketsQuorum:
		return fmt.Errorf("buckets (--buckets) %q: must be exact or quorum", c.Buckets)
	case c.Buckets == bucketsExact && c.holdsExact():
		return fmt.Errorf("--buckets exact needs metadata=%d and exact=1, which --hold rules out: drop one of the two flags", metadata.PolicyVersion)
	}
	return nil
}

// Version is the module's version as it was built, "devel" from a checkout.
func Version() string { return builtVersion() }

var builtVersion = sync.OnceValue(func() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "devel"
	}
	if info.Main.Path == "github.com/ringcore/ringcore" && info.Main.Version != "" && info.Main.Version != "(devel)" {
		return info.Main.Version
	}
	for _, d := range info.Deps {
		if d.Path == "github.com/ringcore/ringcore" {
			return d.Version
		}
	}
	return "devel"
})

var (
	originForm  = regexp.MustCompile(`^https?://([a-z0-9._-]+|\[[0-9a-f:]+\])(:\d+)?$`)
	defaultPort = regexp.MustCompile(`^(http:.*:80|https:.*:443)$`)
)

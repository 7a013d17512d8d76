package serve

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/cli/internal/otlp"
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/internal/services/tries"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// startSettings are all that start can be told, by flags, environment and file.
type startSettings struct {
	cfg           ringcore.Config
	listen        Listen
	hintRate      string
	writeBuffer   string
	drainTimeout  time.Duration
	hold          []string
	trace         otlp.Settings
	level, format string // of the log
	file          string // of settings
}

// StartNames are the flags of start that the file and the environment can set.
var StartNames = []string{
	"data-dir", "name", "addr", "gossip-addr", "http-addr", "http-hosts", "http-origins", "resp-addr", "join", "advertise", "insecure", "certs-dir",
	"join-token", "zone", "weight", "partitions", "replicas", "buckets", "storage", "disk-low", "disk-critical", "hint-rate", "accept-loss", "no-leases", "compare-every", "background-iops", "write-buffer", "voter-patience", "hold",
	"handler-limit", "task-limit", "task-grace", "drain-timeout", "shutdown-delay", "leave-on-stop", "trace-endpoint", "trace-ratio", "log-level", "log-format", "pause",
}

// newSettings gives cmd a flag for each setting. The program's Config has the defaults.
func (a *app) newSettings(cmd *cobra.Command) *startSettings {
	s := &startSettings{cfg: a.Program.Config}
	f := cmd.Flags()
	cfg := &s.cfg
	f.StringVar(&cfg.Dir, "data-dir", cfg.Dir, "data directory (required, unless systemd sets $STATE_DIRECTORY)")
	f.StringVar(&cfg.Name, "name", cfg.Name, "name, unique in the cluster (host name)")
	f.StringVar(&cfg.Addr, "addr", cmp.Or(cfg.Addr, "127.0.0.1:7400"), "address for nodes and clients")
	f.StringVar(&cfg.GossipAddr, "gossip-addr", cfg.GossipAddr, "address for gossip (port of --addr + 1)")
	f.StringVar(&cfg.HTTPAddr, "http-addr", cfg.HTTPAddr, "address for HTTP (port of --addr + 2)")
	addBrowserFlags(cmd, cfg)
	f.StringVar(&cfg.RESPAddr, "resp-addr", cfg.RESPAddr, "address for the Redis protocol, or off (port of --addr + 3)")
	f.StringSliceVar(&cfg.Join, "join", cfg.Join, "addresses of members of the cluster to join")
	f.StringVar(&cfg.Advertise, "advertise", cfg.Advertise, "host that others dial, if it is not that of --addr")
	f.BoolVar(&cfg.Insecure, "insecure", cfg.Insecure, "listen on other addresses than loopback without TLS; with --certs-dir, accept plain text too")
	f.StringVar(&cfg.CertsDir, "certs-dir", cfg.CertsDir, "folder with ca.crt, node.crt and node.key: turns on TLS and authentication")
	f.StringVar(&cfg.JoinToken, "join-token", cfg.JoinToken, "one-time token that gets this node its certificate from a member in --join")
	f.StringVar(&cfg.Zone, "zone", cfg.Zone, "zone; replicas are spread over zones")
	f.IntVar(&cfg.Weight, "weight", cmp.Or(cfg.Weight, 1), "relative share of the ring")
	addBirthFlags(cmd, cfg)
	f.StringVar(&cfg.DiskLow, "disk-low", cfg.DiskLow, "free space, as 10GiB or 10%, below which no partitions move here (10%, at most 10GiB)")
	f.StringVar(&cfg.DiskCritical, "disk-critical", cfg.DiskCritical, "free space below which writes are refused (3%, at most 2GiB)")
	f.StringVar(&s.hintRate, "hint-rate", "", "bytes per second for hinted handoff (64MiB)")
	f.BoolVar(&cfg.NoLeases, "no-leases", cfg.NoLeases, "confirm each exact read with a majority instead of relying on clocks")
	f.BoolVar(&cfg.AcceptLoss, "accept-loss", cfg.AcceptLoss, "with one replica, serve even if newer writes may be missing: a fallback is unreachable, or the files are older than the last run")
	f.IntVar(&cfg.BackgroundIOPS, "background-iops", cfg.BackgroundIOPS, "disk operations per second for the check for damage, expiry, anti-entropy and compaction together (0 means 300)")
	f.DurationVar(&cfg.CompareEvery, "compare-every", cmp.Or(cfg.CompareEvery, 10*time.Minute), "how often replicas are compared and repaired (anti-entropy); negative disables it")
	f.StringSliceVar(&s.hold, "hold", nil, "NAME=VERSION: cap a capability (a versioned feature), to keep rollback possible")
	f.DurationVar(&cfg.VoterPatience, "voter-patience", cmp.Or(cfg.VoterPatience, 30*time.Second), "how long a raft voter may be down before it is replaced; negative for never")
	f.DurationVar(&cfg.HandlerLimit, "handler-limit", cmp.Or(cfg.HandlerLimit, contain.DefaultHandlerLimit), "how long a command, query or hook of a service may run before it is abandoned; negative for no limit")
	f.DurationVar(&cfg.TaskLimit, "task-limit", cmp.Or(cfg.TaskLimit, contain.DefaultTaskLimit), "how long a task may run before it is abandoned and counts as failed; the default does not apply to a task with a Heartbeat or a longer Timeout; negative for no limit")
	f.DurationVar(&cfg.TaskGrace, "task-grace", cmp.Or(cfg.TaskGrace, tries.DefaultGrace), "how long a drain, SIGINT or SIGTERM waits for running tasks, and a change of leader for WhileLeading; negative does not wait")
	f.DurationVar(&s.drainTimeout, "drain-timeout", 0, "on SIGINT or SIGTERM, how long to wait for other nodes to take over; 0 drains only a node with running tasks")
	s.trace.Flags(cmd)
	addLogFlags(cmd, &s.level, &s.format, "info")
	f.StringVar(&s.file, "config", "", "TOML file with settings (RINGCORE_CONFIG)")
	if listens(&a.Program) {
		f.StringVar(&s.listen.Addr, "listen", "", "address for the program's own HTTP handler (127.0.0.1, port of --addr + 4)")
		markOwn(f.Lookup("listen"))
	}
	a.addProgramFlags(cmd)
	a.addListenTLSFlags(cmd, &s.listen)
	if f.Lookup("pause") == nil { // a program's own flag of that name keeps working
		f.StringSliceVar(&cfg.Pause, "pause", cfg.Pause, "start with the timers, tasks and incoming messages of these services, or all, paused until service resume")
	}
	if f.Lookup("write-buffer") == nil { // likewise
		f.StringVar(&s.writeBuffer, "write-buffer", "", "memory for writes that are not in their files yet, as 1GiB: more saves disk operations, and slows a start after a crash (1/8 of the memory, at most 192MiB)")
	}
	if f.Lookup("shutdown-delay") == nil { // likewise
		f.DurationVar(&cfg.ShutdownDelay, "shutdown-delay", cfg.ShutdownDelay, "how long a node that stops or leaves keeps serving with a failing /readyz, so that load balancers drop it first")
	}
	if f.Lookup("leave-on-stop") == nil { // likewise
		f.BoolVar(&cfg.LeaveOnStop, "leave-on-stop", cfg.LeaveOnStop, "on SIGINT or SIGTERM, leave the cluster, within --drain-timeout or else a minute; for nodes that never come back")
	}
	return s
}

// layer fills in what the command line did not say, and returns where each setting comes from.
func (s *startSettings) layer(a *app, cmd *cobra.Command) (map[string]string, error) {
	if _, err := a.Layer(cmd, []string{"config"}, ""); err != nil {
		return nil, err
	}
	names := withOwn(StartNames, cmd)
	a.NoteMisspelt(os.Environ(), names)
	from, err := a.Layer(cmd, names, s.file)
	if dir, _, _ := strings.Cut(a.Getenv("STATE_DIRECTORY"), ":"); err == nil && s.cfg.Dir == "" && dir != "" {
		from["data-dir"] = "STATE_DIRECTORY"
		err = cmd.Flags().Set("data-dir", dir)
	}
	return from, err
}

// check refuses what the node would refuse too, and fills in what flags only name.
func (s *startSettings) check() error {
	buffer, err := base.ParseRate(s.writeBuffer)
	if err != nil {
		return base.Usagef("", "--write-buffer: %w", err)
	}
	s.cfg.WriteBuffer = cmp.Or(buffer, s.cfg.WriteBuffer)
	if err := checkConfig(&s.cfg); err != nil {
		return err
	}
	rate, err := base.ParseRate(s.hintRate)
	if err != nil {
		return base.Usagef("", "--hint-rate: %w", err)
	}
	s.cfg.HintBytes = cmp.Or(rate, s.cfg.HintBytes)
	if err := s.listen.check(); err != nil {
		return err
	}
	if s.drainTimeout < 0 {
		return base.Usagef("pass for example 15s, or 0", "--drain-timeout is %s", s.drainTimeout)
	}
	if s.cfg.ShutdownDelay < 0 {
		return base.Usagef("pass for example 10s, or 0", "--shutdown-delay is %s", s.cfg.ShutdownDelay)
	}
	if s.cfg.Hold, err = parseHold(s.hold, s.cfg.Hold); err != nil {
		return err
	}
	if _, err := s.trace.Target(func(string) string { return "" }); err != nil {
		return err
	}
	_, err = logger(io.Discard, s.level, s.format, nil)
	return err
}

// parseHold reads NAME=VERSION of each capability that is held, and adds those of the program.
func parseHold(hold []string, program map[string]int) (map[string]int, error) {
	held := make(map[string]int)
	maps.Copy(held, program)
	for _, h := range hold {
		name, text, _ := strings.Cut(h, "=")
		version, err := strconv.Atoi(text)
		if err != nil {
			return nil, base.Usagef("write NAME=VERSION, as metadata=1", "--hold %q is not that", h)
		}
		held[name] = version
	}
	return held, nil
}

// addBrowserFlags say which names and pages reach HTTP. start and dev share them.
func addBrowserFlags(cmd *cobra.Command, cfg *ringcore.Config) {
	f := cmd.Flags()
	f.StringSliceVar(&cfg.HTTPHosts, "http-hosts", cfg.HTTPHosts, "host names under which HTTP without TLS is served, such as a proxy's")
	f.StringSliceVar(&cfg.HTTPOrigins, "http-origins", cfg.HTTPOrigins, "origins whose web pages may call the methods of services (CORS), such as https://app.example")
}

// addBirthFlags are those that start and dev share.
func addBirthFlags(cmd *cobra.Command, cfg *ringcore.Config) {
	f := cmd.Flags()
	f.IntVar(&cfg.Partitions, "partitions", cmp.Or(cfg.Partitions, 64), "number of partitions, a power of two; used only when creating a cluster")
	f.IntVar(&cfg.Replicas, "replicas", cmp.Or(cfg.Replicas, 3), "replicas per partition; used only when creating a cluster")
	f.StringVar(&cfg.Buckets, "buckets", cfg.Buckets, "default mode of buckets, exact or quorum (exact with 2 or more replicas); used only when creating a cluster")
	f.StringVar(&cfg.Storage, "storage", cmp.Or(cfg.Storage, "disk"), "disk or memory")
}

// checkConfig refuses what the node would refuse too, with a hint about flags.
func checkConfig(cfg *ringcore.Config) error {
	if cfg.Dir == "" {
		return base.Usagef("pass --data-dir DIR, or set RINGCORE_DATA_DIR", "there is no data directory")
	}
	if cfg.Storage != "disk" && cfg.Storage != "memory" {
		return base.Usagef("pass --storage disk or --storage memory", "unknown storage %q", cfg.Storage)
	}
	if !ring.ValidPartitions(cfg.Partitions) {
		return base.Usagef(fmt.Sprintf("pass a power of two from %d to %d", ring.MinPartitions, ring.MaxPartitions), "a ring cannot have %d partitions", cfg.Partitions)
	}
	if cfg.Replicas < 1 || cfg.Replicas > ring.MaxReplicas {
		return base.Usagef(fmt.Sprintf("pass 1 to %d", ring.MaxReplicas), "a partition cannot have %d replicas", cfg.Replicas)
	}
	for _, m := range []struct{ flag, mark string }{{"disk-low", cfg.DiskLow}, {"disk-critical", cfg.DiskCritical}} {
		if _, err := storage.ParseMark(m.mark); err != nil {
			return base.Usagef("", "--%s: %w", m.flag, err)
		}
	}
	err := cfg.Check()
	if errors.Is(err, ringcore.ErrExposed) {
		return &base.Failure{Code: base.ExitRefused, Err: err}
	}
	return base.AsUsage(err)
}

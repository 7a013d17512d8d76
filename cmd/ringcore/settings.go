package main

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// startSettings are all that start can be told, by flags, environment and file.
type startSettings struct {
	cfg           ringcore.Config
	hintRate      string
	drainTimeout  time.Duration
	hold          []string
	trace         traceSettings
	level, format string // of the log
	file          string // of settings
}

// startNames are the flags of start that the file and the environment can set.
var startNames = []string{
	"data-dir", "name", "addr", "gossip-addr", "http-addr", "http-hosts", "resp-addr", "join", "advertise", "insecure", "certs-dir", "join-token",
	"zone", "weight", "partitions", "replicas", "buckets", "storage", "disk-low", "disk-critical", "hint-rate", "accept-loss", "no-leases", "compare-every", "voter-patience", "hold",
	"drain-timeout", "trace-endpoint", "trace-ratio", "log-level", "log-format",
}

// flags gives cmd a flag for each setting.
func (s *startSettings) flags(cmd *cobra.Command) {
	f, cfg := cmd.Flags(), &s.cfg
	f.StringVar(&cfg.Dir, "data-dir", "", "data directory (required, unless systemd sets $STATE_DIRECTORY)")
	f.StringVar(&cfg.Name, "name", "", "name, unique in the cluster (host name)")
	f.StringVar(&cfg.Addr, "addr", "127.0.0.1:7400", "address for nodes and clients")
	f.StringVar(&cfg.GossipAddr, "gossip-addr", "", "address for gossip (port of --addr + 1)")
	f.StringVar(&cfg.HTTPAddr, "http-addr", "", "address for HTTP (port of --addr + 2)")
	f.StringSliceVar(&cfg.HTTPHosts, "http-hosts", nil, "host names under which HTTP without TLS is served, such as a proxy's")
	f.StringVar(&cfg.RESPAddr, "resp-addr", "", "address for the Redis protocol, or off (port of --addr + 3)")
	f.StringSliceVar(&cfg.Join, "join", nil, "addresses of members of the cluster to join")
	f.StringVar(&cfg.Advertise, "advertise", "", "host that others dial, if it is not that of --addr")
	f.BoolVar(&cfg.Insecure, "insecure", false, "listen on other addresses than loopback without TLS; with --certs-dir, accept plain text too")
	f.StringVar(&cfg.CertsDir, "certs-dir", "", "folder with ca.crt, node.crt and node.key: turns on TLS and authentication")
	f.StringVar(&cfg.JoinToken, "join-token", "", "one-time token that gets this node its certificate from a member in --join")
	f.StringVar(&cfg.Zone, "zone", "", "zone; replicas are spread over zones")
	f.IntVar(&cfg.Weight, "weight", 1, "relative share of the ring")
	addBirthFlags(cmd, cfg)
	addDiskFlags(cmd, cfg)
	f.StringVar(&s.hintRate, "hint-rate", "", "bytes per second for hinted handoff (64MiB)")
	f.BoolVar(&cfg.NoLeases, "no-leases", false, "confirm each exact read with a majority instead of relying on clocks")
	f.BoolVar(&cfg.AcceptLoss, "accept-loss", false, "with one replica, serve even if a fallback that may hold newer writes is unreachable")
	f.DurationVar(&cfg.CompareEvery, "compare-every", 10*time.Minute, "anti-entropy interval; negative disables it")
	f.StringSliceVar(&s.hold, "hold", nil, "NAME=VERSION: cap a capability, to keep rollback possible")
	f.DurationVar(&cfg.VoterPatience, "voter-patience", 30*time.Second, "how long a raft voter may be down before it is replaced; negative for never")
	f.DurationVar(&s.drainTimeout, "drain-timeout", 0, "on SIGINT or SIGTERM, drain for at most this long before stopping; 0 does not drain")
	s.trace.flags(cmd)
	addLogFlags(cmd, &s.level, &s.format, "info")
	f.StringVar(&s.file, "config", "", "TOML file with settings (RINGCORE_CONFIG)")
}

// layer fills in what the command line did not say, and returns where each setting comes from.
func (s *startSettings) layer(a *app, cmd *cobra.Command) (map[string]string, error) {
	if _, err := a.layer(cmd, []string{"config"}, ""); err != nil {
		return nil, err
	}
	a.noteMisspelt(os.Environ(), startNames)
	from, err := a.layer(cmd, startNames, s.file)
	if dir, _, _ := strings.Cut(a.getenv("STATE_DIRECTORY"), ":"); err == nil && s.cfg.Dir == "" && dir != "" {
		from["data-dir"], err = "STATE_DIRECTORY", cmd.Flags().Set("data-dir", dir)
	}
	return from, err
}

// check refuses what the node would refuse too, and fills in what flags only name.
func (s *startSettings) check() (err error) {
	if err := checkConfig(&s.cfg); err != nil {
		return err
	}
	if s.cfg.HintBytes, err = parseRate(s.hintRate); err != nil {
		return usagef("", "--hint-rate: %w", err)
	}
	if s.drainTimeout < 0 {
		return usagef("pass for example 15s, or 0", "--drain-timeout is %s", s.drainTimeout)
	}
	if s.cfg.Hold, err = parseHold(s.hold); err != nil {
		return err
	}
	if _, err := s.trace.target(func(string) string { return "" }); err != nil {
		return err
	}
	_, err = logger(io.Discard, s.level, s.format)
	return err
}

// parseHold reads NAME=VERSION of each capability that is held.
func parseHold(hold []string) (map[string]int, error) {
	held := make(map[string]int)
	for _, h := range hold {
		name, text, _ := strings.Cut(h, "=")
		version, err := strconv.Atoi(text)
		if err != nil {
			return nil, usagef("write NAME=VERSION, as metadata=1", "--hold %q is not that", h)
		}
		held[name] = version
	}
	return held, nil
}

// addBirthFlags are those that start and dev share.
func addBirthFlags(cmd *cobra.Command, cfg *ringcore.Config) {
	f := cmd.Flags()
	f.IntVar(&cfg.Partitions, "partitions", 64, "number of partitions, a power of two; used only when creating a cluster")
	f.IntVar(&cfg.Replicas, "replicas", 3, "replicas per partition; used only when creating a cluster")
	f.StringVar(&cfg.Buckets, "buckets", "", "default mode of buckets, exact or quorum (exact with 2 or more replicas); used only when creating a cluster")
	f.StringVar(&cfg.Storage, "storage", "disk", "disk or memory")
}

// addDiskFlags are those about the room on the disk.
func addDiskFlags(cmd *cobra.Command, cfg *ringcore.Config) {
	f := cmd.Flags()
	f.StringVar(&cfg.DiskLow, "disk-low", "", "free space, as 10GiB or 10%, below which no partitions move here (10%, at most 10GiB)")
	f.StringVar(&cfg.DiskCritical, "disk-critical", "", "free space below which writes are refused (3%, at most 2GiB)")
}

// checkConfig refuses what the node would refuse too, with a hint about flags.
func checkConfig(cfg *ringcore.Config) error {
	if cfg.Dir == "" {
		return usagef("pass --data-dir DIR, or set RINGCORE_DATA_DIR", "there is no data directory")
	}
	if cfg.Storage != "disk" && cfg.Storage != "memory" {
		return usagef("pass --storage disk or --storage memory", "unknown storage %q", cfg.Storage)
	}
	if !ring.ValidPartitions(cfg.Partitions) {
		return usagef(fmt.Sprintf("pass a power of two from %d to %d", ring.MinPartitions, ring.MaxPartitions), "a ring cannot have %d partitions", cfg.Partitions)
	}
	if cfg.Replicas < 1 || cfg.Replicas > ring.MaxReplicas {
		return usagef(fmt.Sprintf("pass 1 to %d", ring.MaxReplicas), "a partition cannot have %d replicas", cfg.Replicas)
	}
	for _, m := range []struct{ flag, mark string }{{"disk-low", cfg.DiskLow}, {"disk-critical", cfg.DiskCritical}} {
		if _, err := storage.ParseMark(m.mark); err != nil {
			return usagef("", "--%s: %w", m.flag, err)
		}
	}
	err := cfg.Check()
	if errors.Is(err, ringcore.ErrExposed) {
		return &failure{code: exitRefused, err: err}
	}
	return asUsage(err)
}

// asUsage has err, if there is one, count as a mistake of whoever wrote the settings.
func asUsage(err error) error {
	if err == nil {
		return nil
	}
	return usagef("", "%w", err)
}

// parseRate reads a number of bytes, as 64MiB; 0 if s is empty.
func parseRate(s string) (int64, error) {
	if s == "" {
		return 0, nil
	}
	m, err := storage.ParseMark(s)
	if err != nil || m.Bytes <= 1 {
		return 0, fmt.Errorf("%q: write bytes, as 64MiB", s)
	}
	return m.Bytes, nil
}

// logger writes text or JSON to w from the level on.
func logger(w io.Writer, level, format string) (*slog.Logger, error) {
	var l slog.Level
	if err := l.UnmarshalText([]byte(level)); err != nil {
		return nil, usagef("pass --log-level debug, info, warn or error", "unknown log level %q", level)
	}
	o := &slog.HandlerOptions{Level: l}
	switch format {
	case "text":
		return slog.New(slog.NewTextHandler(w, o)), nil
	case "json":
		return slog.New(slog.NewJSONHandler(w, o)), nil
	}
	return nil, usagef("pass --log-format text or json", "unknown log format %q", format)
}

// addLogFlags are those about the log.
func addLogFlags(cmd *cobra.Command, level, format *string, defaultLevel string) {
	f := cmd.Flags()
	f.StringVar(level, "log-level", defaultLevel, "debug, info, warn or error")
	f.StringVar(format, "log-format", "text", "text, or json: one object a line")
}

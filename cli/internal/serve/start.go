package serve

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/tries"
	"github.com/ringcore/ringcore/metadata"
)

func (a *app) startCommand() *cobra.Command {
	var s *startSettings
	cmd := &cobra.Command{
		Use:   "start --data-dir DIR",
		Short: "Run one node",
		Long: `Run one node until SIGINT or SIGTERM, or until it has left its cluster.

On an empty data directory the node creates a cluster, or joins one with --join. If no node in --join
has a cluster, it waits for ringcore cluster init. Once it serves, it prints a line that begins with "ready".

Every flag is also an environment variable (RINGCORE_DATA_DIR) and a key in a TOML file (data_dir).
Flags override the environment, which overrides the file. ringcore config describe prints such a
file.`,
		Example: "  ringcore start --data-dir n1\n  ringcore start --data-dir n2 --name n2 --addr 127.0.0.1:7410 --join 127.0.0.1:7400",
		RunE: func(cmd *cobra.Command, _ []string) error {
			a.queueOutput()
			if _, err := s.layer(a, cmd); err != nil {
				return err
			}
			if err := s.check(); err != nil {
				return err
			}
			cfg := s.cfg
			if len(cfg.Services) > 0 && !cmd.Flags().Changed("task-limit") {
				cfg.TaskLimit = a.Program.Config.TaskLimit // the flag's default must not cut the Timeout of their tasks short
			}
			var err error
			if cfg.Logger, err = logger(namedLog{a.Err, a}, s.level, s.format, cfg.Logger); err != nil {
				return err
			}
			cfg.Version = a.Build().MemberVersion()
			if err := applyTestSettings(a.Getenv, &cfg); err != nil {
				return err
			}
			off, err := testOff(a.Getenv)
			if err != nil {
				return err
			}
			traced, err := s.trace.Open(a.Getenv, &cfg)
			if err != nil {
				return err
			}
			defer traced()
			defer giveHeapRoom(a.Getenv, off, cfg.WriteBuffer)()
			ctx, done := a.standing(fastpath.With(cmd.Context(), off), cfg.Logger)
			defer done()
			return Start(ctx, a.App, Node{Config: cfg, Listen: s.listen, DrainTimeout: s.drainTimeout})
		},
	}
	s = a.newSettings(cmd)
	return cmd
}

// Node says how to run one node.
type Node struct {
	ringcore.Config
	Listen       Listen
	DrainTimeout time.Duration

	alone bool // it stops by itself, and not together with its cluster as under dev
}

// Start runs one node until ctx ends or it has left.
func Start(ctx context.Context, shared *base.App, node Node) error {
	a := &app{shared}
	node.alone = true
	left, err := a.serve(ctx, node, func(r ready) { fmt.Fprintln(a.Out, r) })
	if left {
		a.Note("this node has left its cluster")
	}
	return err
}

// serve runs one node and the program's own parts, until ctx ends or one of them stops by itself. It calls
// serving when the node serves. left reports that the node has left its cluster now.
func (a *app) serve(ctx context.Context, node Node, serving func(ready)) (left bool, err error) {
	own, err := a.newOwnParts(node)
	if err != nil {
		return false, err
	}
	defer own.stop()
	var n base.RunningNode
	if a.Open != nil {
		n, err = a.Open(ctx, node.Config)
	} else {
		n, err = ringcore.Open(ctx, node.Config)
	}
	if err != nil {
		return false, openFailure(ctx, &node.Config, err)
	}
	if err := awaitMembership(ctx, n); err == nil {
		own.start(n)
		serving(ready{n.Info(), own.addr()})
	} else if !ended(n) {
		return false, openFailure(ctx, &node.Config, errors.Join(err, n.Close()))
	}
	drain := func() {}
	select {
	case <-ctx.Done():
		node.Logger.Info("stopping", "node", n.Info().Name)
		drain = func() {
			if node.DrainTimeout > 0 {
				drainBeforeStop(n, node.DrainTimeout, node.Logger)
			}
			if node.alone {
				finishTasks(n)
			} else {
				resign(n)
			}
		}
	case <-n.Done():
		err = n.Err()
		left = err == nil
	case err = <-own.failed:
	}
	if node.LeaveOnStop && ctx.Err() != nil {
		own.windDown(n, func() {})
		own.stop() // first: they use the node, and the leave closes it
		left = leaveOnStop(n, node.DrainTimeout)
		if !left {
			drain()
		}
	} else {
		own.windDown(n, drain)
		own.stop() // first: they use the node
	}
	if ctx.Err() != nil {
		letOthersResign(n)
	}
	switch closeErr := n.Close(); {
	case err != nil: // what fails after that is its consequence, and logged
		return false, fmt.Errorf("node %s stopped: %w", n.Info().Name, err)
	case closeErr != nil:
		return left, fmt.Errorf("close node %s: %w", n.Info().Name, closeErr)
	}
	return left, nil
}

// awaitMembership does not wait for a majority, since scripts start the next node after this one's "ready" line.
func awaitMembership(ctx context.Context, running base.RunningNode) error {
	if n, ok := running.(*ringcore.Node); ok {
		return inner(n).Ready(ctx)
	}
	return running.Ready(ctx)
}

// drainBeforeStop hands over leadership and coordination. The node stops even if that fails.
func drainBeforeStop(n base.RunningNode, timeout time.Duration, log *slog.Logger) {
	log.Info("draining before the stop", "node", n.Info().Name, "at_most", timeout)
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if err := n.Drain(ctx, true); err != nil {
		log.Warn("drain not complete", "node", n.Info().Name, "err", err)
	}
}

// finishTasks waits for the running tasks, up to --task-grace since the drain began. A second signal ends the process.
func finishTasks(n base.RunningNode) {
	if node, ok := n.(*ringcore.Node); ok {
		_ = node.Admin().(tries.Finisher).FinishTasks(context.Background()) // it fails only when its context ends
	}
}

// resign lets the calls of WhileLeading save their memory.
func resign(n base.RunningNode) {
	if node, ok := n.(*ringcore.Node); ok {
		_ = inner(node).Resign(context.Background()) // it fails only when its context ends
	}
}

// letOthersResign lets the calls of WhileLeading save their memory on the nodes whose majority needs this one.
func letOthersResign(n base.RunningNode) {
	if node, ok := n.(*ringcore.Node); ok {
		inner(node).LetOthersResign(context.Background())
	}
}

// leaveOnStop reports whether the node has left its cluster. If not, its log says why. A timeout of 0 is the default.
func leaveOnStop(n base.RunningNode, timeout time.Duration) (left bool) {
	node, ok := n.(*ringcore.Node)
	if !ok {
		return false
	}
	err := inner(node).LeaveOnStop(context.Background(), timeout)
	return err == nil && inner(node).HasLeft()
}

// ended reports whether the node has stopped by itself.
func ended(n base.RunningNode) bool {
	select {
	case <-n.Done():
		return true
	default:
		return false
	}
}

// ready describes a node that serves.
type ready struct {
	ringcore.Info
	listen string // empty if the program has no handler
}

// String is the line that says so, for people and for scripts.
func (r ready) String() string {
	line := fmt.Sprintf("ready name=%s id=%s addr=%s http=%s resp=%s", r.Name, r.ID, r.Addr, r.HTTPAddr, cmp.Or(r.RESPAddr, "off"))
	if r.listen != "" {
		line += " listen=" + r.listen
	}
	return line
}

// openFailure makes one line and a hint of why a node does not run. A start that
// was interrupted is no failure: it ends as every stop does.
func openFailure(ctx context.Context, cfg *ringcore.Config, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	f := &base.Failure{Code: base.ExitFailed, Err: fmt.Errorf("start the node in %s: %w", cfg.Dir, err)}
	switch _, left := traces(cfg.Dir); {
	case left:
		f.Code = base.ExitRefused
		f.Hint = "choose another --data-dir, or move this one aside, and join again as a new node"
	case errors.Is(err, &wire.Error{Code: wire.Refused}), errors.Is(err, metadata.ErrNewer): // by the cluster, or by what that uses
		f.Code = base.ExitRefused
	case system.IsAddrInUse(err):
		f.Hint = "another process listens there (ss -ltnp shows which): stop it, or take other ports, by start --addr or dev --base-port"
	case errors.Is(err, syscall.EWOULDBLOCK):
		f.Hint = "each node needs a --data-dir of its own; to start this one again, stop the process that has it"
	case errors.Is(err, syscall.ENOTDIR):
		f.Hint = "pass a --data-dir that is a folder, or none yet"
	case system.IsDiskFull(err):
		f.Hint = "the disk is full: make room on it and start again; nothing that was acknowledged is lost"
	case errors.Is(err, os.ErrPermission):
		f.Hint = "give the folder to that user with chown, or pass another --data-dir"
	}
	return f
}

// traces says what a data directory tells from outside: whether it is a node's, and
// whether that node has left its cluster.
func traces(dir string) (used, left bool) {
	b, err := os.ReadFile(filepath.Join(dir, "node.json"))
	if err != nil {
		return false, false
	}
	var identity struct {
		Left bool `json:"left"`
	}
	return true, json.Unmarshal(b, &identity) == nil && identity.Left
}

package serve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/cli/internal/otlp"
	"github.com/ringcore/ringcore/internal/certs"
)

// PortStep is the distance between the ports of two nodes of dev.
const PortStep = 10

// devOptions are the flags of dev.
type devOptions struct {
	nodes    int
	dir      string
	temp     bool
	basePort int
	secure   bool
	listen   Listen
	node     ringcore.Config // what all nodes have in common
}

// DevNames are the flags of dev that the file and the environment can set.
var DevNames = []string{"nodes", "data-dir", "temp", "base-port", "secure", "certs-dir", "http-hosts", "http-origins", "partitions", "replicas", "buckets", "storage", "trace-endpoint", "trace-ratio", "log-level", "log-format"}

func (a *app) devCommand() *cobra.Command {
	o := devOptions{node: a.Program.Config}
	var file, level, format string
	var trace otlp.Settings
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Run a cluster on this machine, in one process",
		Long: "Run a cluster on this machine, in one process, until SIGINT or SIGTERM.\n\n" +
			"Node n1 listens at the base port, n2 ten above, and so on. The data stays in the data directory;\n" +
			"the same command, also on other ports, starts the same cluster again, with its keys, timers and workflow runs.\n" +
			"Use --temp to start with an empty cluster each time, for example after each edit of a workflow.",
		Example: "  ringcore dev\n  ringcore dev --temp\n  ringcore dev --nodes 5 --base-port 8400 --data-dir /tmp/five",
		RunE: func(cmd *cobra.Command, _ []string) error {
			a.queueOutput()
			if _, err := a.Layer(cmd, []string{"config"}, ""); err != nil {
				return err
			}
			from, err := a.Layer(cmd, withOwn(DevNames, cmd), file)
			if err != nil {
				return err
			}
			if o.temp {
				if o.dir, err = a.makeTempDir(from); err != nil {
					return err
				}
				defer a.removeTempDir(o.dir)
			}
			if o.node.Logger, err = logger(namedLog{a.Err, a}, level, format, o.node.Logger); err != nil {
				return err
			}
			if level == "warn" {
				o.node.Logger = slog.New(quietAtStop{o.node.Logger.Handler(), cmd.Context()})
			}
			if err := o.prepareCerts(); err != nil {
				return err
			}
			if err := o.prepareListen(&a.Program); err != nil {
				return err
			}
			configs, left, err := o.configs()
			if err != nil {
				return err
			}
			for _, name := range left {
				a.Note("note: %s has left the cluster and is not started; move %s aside to let it join again", name, filepath.Join(o.dir, name))
			}
			if len(configs) == 0 {
				return base.Failf(base.ExitRefused, "move the folder aside to begin anew, or choose another --data-dir", "every node in %s has left its cluster", o.dir)
			}
			for i := range configs {
				traced, err := trace.Open(a.Getenv, &configs[i])
				if err != nil {
					return err
				}
				defer traced()
			}
			d := &devCluster{app: a, dataNote: o.dataNote(configs), configs: configs, listen: o.listen}
			ctx, done := a.standing(cmd.Context(), o.node.Logger)
			defer done()
			return d.run(ctx)
		},
	}
	f := cmd.Flags()
	f.IntVar(&o.nodes, "nodes", 3, "how many nodes")
	f.StringVar(&o.dir, "data-dir", "./"+a.Name()+"-data", "parent of the nodes' data directories")
	f.IntVar(&o.basePort, "base-port", 7400, "port of n1; n2 has this + 10, and so on")
	f.BoolVar(&o.secure, "secure", false, "use TLS and authentication, and make the certificates that are missing")
	f.StringVar(&o.node.CertsDir, "certs-dir", "", "folder of the certificates; implies --secure (certs in the data directory)")
	addBrowserFlags(cmd, &o.node)
	addBirthFlags(cmd, &o.node)
	trace.Flags(cmd)
	addLogFlags(cmd, &level, &format, "warn")
	f.StringVar(&file, "config", "", "TOML file with settings")
	a.addProgramFlags(cmd)
	a.addListenTLSFlags(cmd, &o.listen)
	if f.Lookup("temp") == nil { // a program's own flag of that name keeps working
		f.BoolVar(&o.temp, "temp", false, "start empty, in a temporary data directory that is deleted when dev stops")
	}
	return cmd
}

// quietAtStop drops the warnings of nodes that miss each other because all of them stop.
type quietAtStop struct {
	slog.Handler
	running context.Context
}

func (h quietAtStop) Enabled(ctx context.Context, level slog.Level) bool {
	return (level > slog.LevelWarn || h.running.Err() == nil) && h.Handler.Enabled(ctx, level)
}

func (h quietAtStop) WithAttrs(attrs []slog.Attr) slog.Handler {
	return quietAtStop{h.Handler.WithAttrs(attrs), h.running}
}

// configs makes the configurations of the nodes to start, which are those that
// have not left, and the names of those that have. One node, the first that has
// data or else n1, starts without anybody to join: only there can a cluster be born.
// The others know all that have data, so that it does not matter who has left since.
func (o *devOptions) configs() (configs []ringcore.Config, left []string, err error) {
	last := o.basePort + PortStep*(o.nodes-1) + 3
	if o.nodes < 1 || o.basePort < 1 || last > 65535 {
		return nil, nil, base.Usagef("", "%d nodes from port %d on: ports go from 1 to 65535", o.nodes, o.basePort)
	}
	var members []string // addresses of nodes that have data
	for i := range o.nodes {
		c := o.node
		c.Name = "n" + strconv.Itoa(i+1)
		c.Dir = filepath.Join(o.dir, c.Name)
		c.Addr = "127.0.0.1:" + strconv.Itoa(o.basePort+PortStep*i)
		c.GossipAddr = ""
		c.RESPAddr = offOrDefault(c.RESPAddr)
		c.HTTPAddr = ""
		c.Advertise = ""
		c.Join = nil
		c.JoinToken = ""
		c.OneMachine = true
		if err := checkConfig(&c); err != nil {
			return nil, nil, err
		}
		used, gone := traces(c.Dir)
		if gone {
			left = append(left, c.Name)
			continue
		}
		if used {
			members = append(members, c.Addr)
		}
		configs = append(configs, c)
	}
	if len(members) == 0 && len(configs) > 0 {
		members = []string{configs[0].Addr}
	}
	for i := range configs {
		if c := &configs[i]; c.Addr != members[0] {
			c.Join = slices.DeleteFunc(slices.Clone(members), func(addr string) bool { return addr == c.Addr })
		}
	}
	return configs, left, nil
}

// offOrDefault drops a fixed address, which only one node could have.
func offOrDefault(addr string) string {
	if addr == "off" {
		return addr
	}
	return ""
}

// devCluster is one run of dev. The goroutine that calls run prints and decides;
// each node has one more, which starts it and waits until it ends.
type devCluster struct {
	app      *app
	listen   Listen
	dataNote string // where the data is, and whether it stays
	configs  []ringcore.Config
	events   chan devEvent  // from the nodes' goroutines, each of which sends at most twice
	wg       sync.WaitGroup // the nodes' goroutines
}

// devEvent says that a node serves now, or that it has ended.
type devEvent struct {
	name string
	kind devEventKind
	info ready // with nodeServes

	left bool  // it ended because it has left its cluster
	err  error // it ended by this
}

type devEventKind int

const (
	nodeServes     devEventKind = iota
	nodeStopped                 // after it had served
	nodeNotStarted              // it has ended without serving
)

// run starts the nodes and returns when they have all ended: because ctx has, because they have left their cluster,
// or because one could not start. The first node of a new cluster starts alone, so that the others find it.
func (d *devCluster) run(ctx context.Context) error {
	d.events = make(chan devEvent, 2*len(d.configs))
	ctx, stop := context.WithCancel(ctx)
	defer d.wg.Wait()
	defer stop()
	pending := 0
	serving := 0
	announced := false
	start := func(configs []ringcore.Config) {
		for _, cfg := range configs {
			pending++
			d.wg.Go(func() { d.runNode(ctx, cfg) })
		}
	}
	now := d.configs
	var later []ringcore.Config
	if used, _ := traces(now[0].Dir); !used && len(now[0].Join) == 0 {
		now, later = now[:1], now[1:]
	}
	var failed error
	var first ready // of those that serve, by name
	start(now)
	for pending+serving > 0 {
		e := <-d.events
		switch e.kind {
		case nodeServes:
			pending--
			serving++
			fmt.Fprintln(d.app.Out, e.info)
			start(later)
			later = nil
			if first.Name == "" || e.info.Name < first.Name {
				first = e.info
			}
		case nodeStopped:
			serving--
		case nodeNotStarted:
			pending--
		}
		if err := d.ended(e); err != nil {
			failed = errors.Join(failed, err)
			if e.kind == nodeNotStarted {
				stop() // a cluster that does not start as a whole is not what was asked for
			}
		}
		if pending == 0 && serving > 0 && !announced && ctx.Err() == nil {
			announced = true
			if err := d.writeAdminToken(ctx, first.HTTPAddr); err != nil {
				d.app.Note("note: %s was not written: %v", devTokenFile, err)
			}
			fmt.Fprintf(d.app.Out, "ready cluster nodes=%d\n", serving)
			d.tips(first)
		}
	}
	return failed
}

// ended tells about a node that has ended, and returns why if it failed.
func (d *devCluster) ended(e devEvent) error {
	switch {
	case e.left:
		d.app.Note("%s has left the cluster and is stopped", e.name)
	case e.err != nil && e.kind == nodeStopped:
		d.app.Note("%s stopped: %v", e.name, e.err)
	}
	return e.err
}

// runNode starts one node and waits until it ends.
func (d *devCluster) runNode(ctx context.Context, cfg ringcore.Config) {
	e := devEvent{name: cfg.Name, kind: nodeNotStarted}
	e.left, e.err = d.app.serve(ctx, Node{Config: cfg, Listen: d.listen}, func(i ready) {
		e.kind = nodeStopped
		d.events <- devEvent{name: cfg.Name, kind: nodeServes, info: i}
	})
	d.events <- e
}

// tips says what to try next.
func (d *devCluster) tips(first ready) {
	d.app.Note("\nTry, in another terminal:")
	scheme := "http"
	curl := "curl"
	redis := "redis-cli"
	if dir := d.configs[0].CertsDir; dir != "" {
		const files = ` --cacert "$RINGCORE_CERTS_DIR/ca.crt" --cert "$RINGCORE_CERTS_DIR/client.crt" --key "$RINGCORE_CERTS_DIR/client.key"`
		scheme = "https"
		curl += files
		redis += " --tls" + files
		d.app.Note("  export RINGCORE_CERTS_DIR=%q", dir)
	}
	if d.app.Getenv("RINGCORE_CONTEXT") != "" {
		d.app.Note("  unset RINGCORE_CONTEXT")
	}
	// With a current context, the commands below would go to another cluster.
	if saved, err := d.app.LoadContexts(); err != nil || saved.Current != "" || first.HTTPAddr != "127.0.0.1:7402" {
		d.app.Note("  export RINGCORE_ENDPOINT=%s://%s", scheme, first.HTTPAddr)
	}
	for _, s := range d.configs[0].Services {
		d.app.Note("  ringcore service describe %s", base.ShellWord(s.Name))
	}
	if d.configs[0].WithoutKV {
		d.app.Note("  ringcore service list")
	} else {
		d.app.Note("  ringcore kv put hello world")
		d.app.Note("  %s %s://%s/v1/kv/default/hello", curl, scheme, first.HTTPAddr)
	}
	d.app.Note("  ringcore ring status")
	if _, port, err := net.SplitHostPort(first.RESPAddr); err == nil {
		d.app.Note("  %s -p %s get hello", redis, port)
	}
	if dir := d.configs[0].CertsDir; dir != "" {
		d.app.Note("The token of the user %s, also for the console at https://%s, is in %s.", devAdmin, first.HTTPAddr, filepath.Join(dir, devTokenFile))
	} else {
		d.app.Note("The console is at http://%s/.", first.HTTPAddr)
	}
	if d.app.Program.Authenticate != nil {
		d.app.Note("End users are served at %s://%s/.", d.listen.scheme(), first.listen)
	}
	d.app.Note("Ctrl-C stops the cluster. %s", d.dataNote)
}

const (
	devAdmin     = "admin"
	devTokenFile = "admin.token"
)

// writeAdminToken gives a secure dev cluster the user admin, and writes its token next to the
// certificates. If both exist, they stay. It authenticates with the directory's client.crt.
func (d *devCluster) writeAdminToken(ctx context.Context, httpAddr string) error {
	dir := d.configs[0].CertsDir
	if dir == "" {
		return nil
	}
	own := &base.App{Streams: d.app.Streams, Endpoint: httpAddr, CertsDir: dir, Timeout: d.app.Timeout, Getenv: func(string) string { return "" }}
	api, err := own.API()
	if err != nil {
		return err
	}
	var users []admin.UserView
	if err := api.Get(ctx, "/v1/users", nil, &users); err != nil {
		return err
	}
	file := filepath.Join(dir, devTokenFile)
	var made admin.UserToken
	switch kept, _ := os.ReadFile(file); {
	case !slices.ContainsFunc(users, func(u admin.UserView) bool { return u.Name == devAdmin }):
		err = api.Post(ctx, "/v1/users", admin.UserRequest{Name: devAdmin, Role: "admin"}, &made)
	case len(kept) == 0:
		err = api.Post(ctx, "/v1/users/"+devAdmin+"/rotate", struct{}{}, &made)
	default:
		return nil
	}
	if err != nil {
		return err
	}
	_ = os.Remove(file) // an old one would keep its mode
	return os.WriteFile(file, []byte(made.Token+"\n"), 0o600)
}

// prepareCerts makes the certificates that a secure cluster on this machine lacks.
func (o *devOptions) prepareCerts() error {
	if !o.secure && o.node.CertsDir == "" {
		return nil
	}
	dir, err := filepath.Abs(cmp.Or(o.node.CertsDir, filepath.Join(o.dir, "certs")))
	if err != nil {
		return err
	}
	o.node.CertsDir = dir
	if err := certs.Init(dir); err != nil && !errors.Is(err, certs.ErrExists) {
		return err
	}
	if certs.HasNode(dir) {
		return nil
	}
	return certs.IssueNode(dir, dir, []string{"localhost"}, 0)
}

// Package cli gives a program with its own services the whole command line of ringcore:
//
//	func main() { cli.Main(ringcore.Config{Services: services}) }
//
// The binary then runs nodes (start, dev), takes their settings from flags, the environment and a file, and
// manages its cluster: members, certificates, users, backups. Its help and advice use its own name.
// docs/reference/cli.md lists the commands and settings; the environment variables begin with RINGCORE_ in every program.
//
// A program that has its own command line calls [ringcore.Open] instead, and does not compile this package.
package cli

import (
	"cmp"
	"context"
	"flag"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/cli/internal/commands"
	"github.com/ringcore/ringcore/cli/internal/serve"
)

// Main runs the command that os.Args names, and exits. See [Program.Config] for cfg.
func Main(cfg ringcore.Config) { Program{Config: cfg}.Main() }

// Program describes a binary that has its own HTTP handler, flags or background work in addition to services. All
// fields are optional.
type Program struct {
	// Name is the binary's name in help, hints and errors. It defaults to the executable's file name.
	Name string

	// Config lists the services, and supplies the defaults of the settings. The version command prints Config.Version.
	// If Config.Logger is set, it replaces --log-level and --log-format.
	Config ringcore.Config

	// Handler returns the program's own HTTP handler, for a node that is ready. It is served at --listen, by
	// default 127.0.0.1 with the port of --addr + 4, without authentication, and with TLS if --listen-cert
	// is set. When the node stops, running requests get seven seconds, and their subscriptions three; see
	// [ringcore.Node.Shutdown]. Its connections, requests and bodies have the limits and deadlines in docs/reference/node-limits.md.
	Handler func(n *ringcore.Node) http.Handler

	// Run is called once the node is ready, and does background work until ctx ends. The node is closed only after Run
	// has returned. If Run returns an error before ctx ends, the node stops with exit code 1.
	Run func(ctx context.Context, n *ringcore.Node) error

	// Flags defines additional settings for the commands start and dev. Like the built-in settings, each can also be
	// set by an environment variable or in the configuration file. Flags may be called several times, and must do
	// nothing but define flags.
	Flags func(fs *flag.FlagSet)

	// Authenticate names the end user of a request; see [ringcore.Node.PublicHandler]. If it is set, the Public methods
	// are served at --listen under /v1/services/, and Handler gets all other paths.
	Authenticate func(r *http.Request) (caller string, err error)
}

// Main runs the command that os.Args names, and exits. The dev command runs several nodes in this process,
// and calls Handler and Run for each.
func (p Program) Main() {
	p.Name = cmp.Or(p.Name, strings.TrimSuffix(filepath.Base(os.Args[0]), ".exe"))
	a := &base.App{Program: base.Program(p), Streams: base.Streams{In: os.Stdin, Out: os.Stdout, Err: os.Stderr}, Getenv: os.Getenv}
	os.Exit(commands.Run(serve.UntilStopped(), a, os.Args[1:]))
}

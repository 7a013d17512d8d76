package base

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/release"
)

// Streams are the process's standard streams, or a test's.
type Streams struct {
	In       io.Reader
	Out, Err io.Writer
}

// App is one run of the command line: the program, its streams and the global flags.
type App struct {
	Streams
	Program Program
	Getenv  func(string) string
	Open    func(context.Context, ringcore.Config) (RunningNode, error) // ringcore.Open if nil
	Env     node.Env                                                    // its network reaches the cluster; tests give it a simulated one
	args    []string                                                    // as given
	Ran     bool                                                        // a command has begun: errors are no longer about usage
	root    *cobra.Command
	words   []string    // that can follow the binary's name
	target  [][2]string // flags, with their values, that recommended commands repeat

	Endpoint string
	CertsDir string
	token    string // see UserToken
	Output   string
	Timeout  time.Duration

	ContextName string // of --cluster; after applyContext, of the context in use
	tokenFile   string // of that context

	expiryNote sync.Once // see ClientTLS
	atExit     func()    // see AtExit
}

// Execute runs the command line args, and returns the exit code.
func (a *App) Execute(ctx context.Context, root *cobra.Command, args []string) int {
	a.args = args
	a.Out = a.DisplayOf(a.Out)
	a.Err = a.DisplayOf(a.Err)
	root.SetArgs(args)
	root.SetIn(a.In)
	root.SetOut(a.Out)
	root.SetErr(a.Err)
	cmd, err := root.ExecuteContextC(ctx)
	code := a.Report(err, cmd)
	if a.atExit != nil {
		a.atExit()
		a.atExit = nil
	}
	return code
}

// AtExit has Execute call f when the command has ended, and its error is printed. A command may call it once.
func (a *App) AtExit(f func()) { a.atExit = f }

// Root returns the top command, with the global flags and these commands.
func (a *App) Root(commands ...*cobra.Command) *cobra.Command {
	root := &cobra.Command{
		Use:                        a.Name(),
		Short:                      "Run a Ringcore node, or manage a cluster",
		Version:                    a.versionLine(),
		SilenceErrors:              true,
		SilenceUsage:               true,
		PersistentPreRunE:          a.prepare,
		SuggestionsMinimumDistance: 2,
		Args:                       cobra.ArbitraryArgs, // RunE answers what is no command
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return cmd.Help()
			}
			return unknownCommand(cmd, args[0])
		},
	}
	root.SetFlagErrorFunc(a.flagError)
	root.SetVersionTemplate("{{.Version}}\n")
	a.addGlobalFlags(root.PersistentFlags())
	root.AddCommand(commands...)
	root.AddCommand(a.contextCommand(), a.versionCommand(),
		&cobra.Command{Use: "exit-codes", Short: "What the exit codes mean", Long: "The exit codes:\n\n" + ExitCodesHelp})
	deriveArgs(root)
	a.addCompletions(root)
	a.root = root
	a.words = []string{"-", "COMMAND", "help", "completion"}
	for _, cmd := range root.Commands() {
		a.words = append(a.words, cmd.Name())
	}
	if a.Name() != stockName {
		root.Short = "Run a node of " + a.Name() + ", or manage a cluster"
		a.nameHelp(root)
	}
	return root
}

func (a *App) addGlobalFlags(f *pflag.FlagSet) {
	f.StringVar(&a.Endpoint, "endpoint", "http://127.0.0.1:7402", "HTTP address of any node, or a comma-separated list to try in turn (RINGCORE_ENDPOINT)")
	f.StringVar(&a.CertsDir, "certs-dir", "", "folder with ca.crt, and client.crt and client.key if any: all endpoints are reached by TLS (RINGCORE_CERTS_DIR)")
	f.StringVar(&a.token, "token", "", "a user's token; other users of this machine can see flags, so prefer RINGCORE_TOKEN or RINGCORE_TOKEN_FILE")
	f.StringVarP(&a.Output, "output", "o", "table", "table, wide (not fitted to the terminal) or json")
	f.StringVar(&a.ContextName, "cluster", "", "the saved context to use; see ringcore context (RINGCORE_CONTEXT)")
	f.DurationVar(&a.Timeout, "timeout", 10*time.Second, "how long a request may take")
}

// IsGlobalFlag reports whether all commands have a flag of that name.
func IsGlobalFlag(name string) bool {
	f := new(pflag.FlagSet)
	new(App).addGlobalFlags(f)
	return name == "help" || f.Lookup(name) != nil
}

// prepare runs before every command: global flags from the environment, and checked.
func (a *App) prepare(cmd *cobra.Command, _ []string) error {
	if cmd.Name() == cobra.ShellCompRequestCmd {
		return nil // the flags are not parsed yet; see getForCompletion
	}
	a.noteTarget(cmd)
	if !cmd.Flags().Changed("certs-dir") { // not by layer: start and dev have a flag of their own by that name
		a.CertsDir = a.Getenv(EnvOf("certs-dir"))
	}
	layered := []string{"output", "timeout"}
	if !isLocal(cmd) {
		if err := a.applyContext(cmd); err != nil {
			return err
		}
		layered = append(layered, "endpoint")
	} else if a.ContextName != "" {
		return Usagef("leave out --cluster", "%s does not connect to a saved cluster", cmd.CommandPath())
	}
	if _, err := a.Layer(cmd, layered, ""); err != nil {
		return err
	}
	if !slices.Contains(outputFormats, a.Output) {
		return Usagef("pass -o table or -o json, or -o wide for all columns", "unknown output format %q", a.Output)
	}
	if d, ok := a.Out.(*Display); ok {
		d.wide = a.Output == "wide"
	}
	if a.Timeout <= 0 {
		return Usagef("pass for example --timeout 10s", "the timeout is %s", a.Timeout)
	}
	a.Ran = true
	return nil
}

// Command is a command whose help is one line.
func Command(use, short string, run func(cmd *cobra.Command, args []string) error) *cobra.Command {
	return &cobra.Command{Use: use, Short: short, RunE: run}
}

// deriveArgs makes each command without subcommands accept the arguments of its usage line, unless it has its own Args.
func deriveArgs(cmd *cobra.Command) {
	for _, sub := range cmd.Commands() {
		deriveArgs(sub)
	}
	switch required, optional := argumentsOf(cmd); {
	case cmd.Args != nil || cmd.HasSubCommands():
	case optional:
		cmd.Args = cobra.MaximumNArgs(required + 1)
	case required > 0:
		cmd.Args = cobra.ExactArgs(required)
	default:
		cmd.Args = cobra.NoArgs
	}
}

// Group is a command that only holds others. cobra would answer a verb that it
// does not know with the help text and exit code 0.
func Group(use, short string, verbs ...*cobra.Command) *cobra.Command {
	g := &cobra.Command{Use: use, Short: short, SuggestionsMinimumDistance: 2}
	g.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			cmd.SetOut(cmd.ErrOrStderr())
			_ = cmd.Help()
			return &Failure{Code: ExitUsage, Err: fmt.Errorf("%s needs a command", cmd.CommandPath()), Quiet: true}
		}
		return unknownCommand(cmd, args[0])
	}
	g.AddCommand(verbs...)
	return g
}

// unknownCommand answers word, which is no command of cmd.
func unknownCommand(cmd *cobra.Command, word string) error {
	hint := "see " + cmd.CommandPath() + " --help"
	if near := cmd.SuggestionsFor(word); len(near) > 0 {
		hint = "did you mean " + strings.Join(near, " or ") + "?"
	}
	return Usagef(hint, "unknown command %q for %q", word, cmd.CommandPath())
}

// Note tells people something on stderr.
func (a *App) Note(format string, args ...any) {
	fmt.Fprintln(a.Err, a.Named(fmt.Sprintf(format, args...)))
}

// RunningNode is what start and dev need of a node.
type RunningNode interface {
	Ready(ctx context.Context) error
	Info() ringcore.Info
	Done() <-chan struct{}
	Err() error
	Drain(ctx context.Context, on bool) error
	Close() error
}

// Build describes how the binary was built.
type Build struct {
	Version  string `json:"version"`
	Revision string `json:"revision,omitempty"`
	Time     string `json:"time,omitempty"`
	Modified bool   `json:"modified,omitempty"`
	Go       string `json:"go"`
	Platform string `json:"platform"`
	Protocol int    `json:"protocol"` // of the wire
	Release  int    `json:"release"`  // of Ringcore
}

// Build describes this binary.
func (a *App) Build() Build {
	b := Build{Version: cmp.Or(a.Program.Config.Version, "(devel)"), Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH, Protocol: wire.Version, Release: release.Current}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return b
	}
	b.Version = cmp.Or(a.Program.Config.Version, info.Main.Version, b.Version)
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			b.Revision = s.Value
		case "vcs.time":
			b.Time = s.Value
		case "vcs.modified":
			b.Modified = s.Value == "true"
		}
	}
	return b
}

func (a *App) versionLine() string {
	b := a.Build()
	toolkit := ""
	if a.Name() != stockName {
		toolkit = ", Ringcore " + ringcore.Version()
	}
	return fmt.Sprintf("%s %s%s, release %d, %s %s, wire protocol %d", a.Name(), b.Version, toolkit, b.Release, b.Go, b.Platform, b.Protocol)
}

func (a *App) versionCommand() *cobra.Command {
	return Command("version", "Print the version and build information", func(*cobra.Command, []string) error {
		return a.Done(a.versionLine(), a.Build())
	})
}

// MemberVersion is the version as other members see it.
func (b Build) MemberVersion() string {
	version := strings.Trim(b.Version, "()")
	if version == "devel" && len(b.Revision) >= 8 {
		version += "-" + b.Revision[:8]
	}
	return version
}

// Program is cli.Program.
type Program struct {
	Name    string
	Config  ringcore.Config
	Handler func(*ringcore.Node) http.Handler
	Run     func(context.Context, *ringcore.Node) error
	Flags   func(*flag.FlagSet)

	Authenticate func(*http.Request) (string, error)
}

// Name returns the name of the binary.
func (a *App) Name() string { return cmp.Or(a.Program.Name, stockName) }

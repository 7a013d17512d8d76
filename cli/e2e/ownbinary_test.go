package e2e

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/cli/internal/commands"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// A program in a module of its own runs the manual's pages, and has no ringcore to fall back on.
func TestOwnBinary(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	m := newDocModule(t)
	m.add(guideListing(t, "Your own binary"))
	m.run("build", "-o", "shop", ".")
	if err := os.Symlink("/bin/false", filepath.Join(m.dir, "ringcore")); err != nil {
		t.Fatal(err)
	}
	for _, page := range []string{"services/binary", "learn/quickstart", "operate/security"} {
		t.Run(page, func(t *testing.T) {
			if _, err := exec.LookPath("redis-cli"); err != nil && page == "operate/security" {
				t.Skip(err)
			}
			runPage(t, "docs/"+page+".md", asShop, "PATH="+m.dir+":"+os.Getenv("PATH"))
		})
	}
}

func asShop(line string) string {
	if strings.HasPrefix(line, "ready ") && strings.Contains(line, " resp=") {
		return line + " listen=…"
	}
	return strings.ReplaceAll(line, "ringcore ", "shop ")
}

// runProgram runs a command of p in this process.
func runProgram(ctx context.Context, p base.Program, env map[string]string, args ...string) outcome {
	var out, errs bytes.Buffer
	a := &base.App{Program: p, Streams: base.Streams{Out: &out, Err: &errs}, Getenv: func(name string) string { return env[name] }}
	code := commands.Run(ctx, a, args)
	return outcome{code, out.String(), errs.String()}
}

func TestHelpUsesTheProgramsName(t *testing.T) {
	shop := base.Program{Name: "shop"}
	var check func(cmd *cobra.Command)
	check = func(cmd *cobra.Command) {
		help := runProgram(t.Context(), shop, nil, append(strings.Fields(cmd.CommandPath())[1:], "--help")...).stdout
		if found := base.Mention.FindString(help); found != "" || !strings.Contains(help, cmd.Name()) && cmd.Runnable() {
			t.Errorf("%s --help mentions %q:\n%s", cmd.CommandPath(), found, help)
		}
		for _, sub := range cmd.Commands() {
			check(sub)
		}
	}
	check(commands.Root(&base.App{Program: shop}))
}

func TestProgramsConfigHasTheDefaults(t *testing.T) {
	var rate int
	p := base.Program{
		Config: ringcore.Config{Storage: "memory", Partitions: 16, Zone: "a"},
		Flags:  func(fs *flag.FlagSet) { fs.IntVar(&rate, "rate", 5, "requests a second") },
	}
	got := runProgram(t.Context(), p, map[string]string{"RINGCORE_ZONE": "b"}, "config", "show", "--config", writeConfig(t, "rate = 7"))
	for _, want := range []string{`storage +"memory" +default`, `partitions +16 +default`, `replicas +3 +default`, `zone +"b" +RINGCORE_ZONE`, `rate +7 +/`} {
		if !regexp.MustCompile(want).MatchString(got.stdout) || rate != 7 {
			t.Errorf("no %s, or the rate is %d: %+v", want, rate, got)
		}
	}
}

func TestSettingsWithoutACommandHintAtStart(t *testing.T) {
	for line, want := range map[string]string{
		"--data-dir x":          "hint: to run a node: counter start --data-dir x; see counter --help\n",
		"--insecure --name=a":   "hint: to run a node: counter start --insecure --name=a; see counter --help\n",
		"--no-such-setting":     "hint: see counter --help\n",
		"kv get k --data-dir x": "hint: see counter kv get --help\n",
	} {
		if got := runProgram(t.Context(), base.Program{Name: "counter"}, nil, strings.Fields(line)...); got.code != base.ExitUsage || !strings.HasSuffix(got.err, want) {
			t.Errorf("%s: %+v, want %q", line, got, want)
		}
	}
}

func TestKVCommandsSayThatThereIsNoKV(t *testing.T) {
	n, err := ringcore.Open(t.Context(), ringcore.Config{
		Dir: t.TempDir(), Name: "n1", Addr: "127.0.0.1:0", Partitions: 8, OneMachine: true, WithoutKV: true, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = n.Close() }()
	const want = "counter: this cluster runs no kv service\nhint: counter service list shows the services that it runs\n"
	for _, line := range []string{"kv put k v", "kv get k", "kv delete k", "kv keys", "kv clear --yes", "ping"} {
		got := runProgram(t.Context(), base.Program{Name: "counter"}, map[string]string{"RINGCORE_ENDPOINT": n.Info().HTTPAddr}, strings.Fields(line)...)
		if got.code != base.ExitFailed || got.err != want {
			t.Errorf("%s: %+v", line, got)
		}
	}
}

func TestProgramsErrorStopsItsNode(t *testing.T) {
	p := base.Program{
		Name:   "shop",
		Config: ringcore.Config{Dir: t.TempDir(), Addr: "127.0.0.1:0", Partitions: 8, OneMachine: true},
		Run: func(ctx context.Context, n *ringcore.Node) error {
			return errors.Join(n.Ready(ctx), errors.New("the warehouse does not answer"))
		},
	}
	got := runProgram(t.Context(), p, map[string]string{"GOGC": "100"}, "start", "--name", "n1", "--log-level", "error")
	if got.code != base.ExitFailed || !strings.Contains(got.err, "shop: node n1 stopped: the warehouse does not answer") {
		t.Errorf("%+v", got)
	}
}

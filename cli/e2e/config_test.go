package e2e

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/spf13/pflag"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/cli/internal/commands"
	"github.com/ringcore/ringcore/cli/internal/serve"
	"github.com/ringcore/ringcore/typed"
)

// startWith runs start with a node that records its configuration and has left at once.
func startWith(t *testing.T, env map[string]string, args ...string) (ringcore.Config, outcome) {
	t.Helper()
	return startServicesWith(t, nil, env, args...)
}

func startServicesWith(t *testing.T, services []ringcore.Service, env map[string]string, args ...string) (ringcore.Config, outcome) {
	t.Helper()
	var out, errs bytes.Buffer
	var seen ringcore.Config
	a := &base.App{
		Streams: base.Streams{In: strings.NewReader(""), Out: &out, Err: &errs},
		Getenv:  func(name string) string { return env[name] },
		Open: func(_ context.Context, cfg ringcore.Config) (base.RunningNode, error) {
			seen = cfg
			n := newDevNode(cfg)
			n.stop(nil)
			return n, nil
		},
	}
	a.Program.Config.Services = services
	code := commands.Run(t.Context(), a, append([]string{"start"}, args...))
	return seen, outcome{code, out.String(), errs.String()}
}

func writeConfig(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "ringcore.toml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestNoLeasesSetting(t *testing.T) {
	dir := t.TempDir()
	unset, _ := startWith(t, nil, "--data-dir", dir)
	flag, _ := startWith(t, nil, "--data-dir", dir, "--no-leases")
	env, _ := startWith(t, map[string]string{"RINGCORE_NO_LEASES": "true"}, "--data-dir", dir)
	file, _ := startWith(t, nil, "--data-dir", dir, "--config", writeConfig(t, "no_leases = true"))
	if unset.NoLeases || !flag.NoLeases || !env.NoLeases || !file.NoLeases {
		t.Errorf("unset %v, flag %v, environment %v, file %v", unset.NoLeases, flag.NoLeases, env.NoLeases, file.NoLeases)
	}
}

func TestTaskLimitCountsOnlyIfItIsSet(t *testing.T) {
	for text, want := range map[string]time.Duration{"": 0, "30m": 30 * time.Minute} {
		cfg, got := startServicesWith(t, []ringcore.Service{typed.Service("jobs")}, map[string]string{"RINGCORE_TASK_LIMIT": text}, "--data-dir", t.TempDir())
		if got.code != base.ExitOK || cfg.TaskLimit != want {
			t.Errorf("%q gives %v: %+v", text, cfg.TaskLimit, got)
		}
	}
}

func TestPauseSetting(t *testing.T) {
	dir := t.TempDir()
	flag, _ := startWith(t, nil, "--data-dir", dir, "--pause", "all")
	env, _ := startWith(t, map[string]string{"RINGCORE_PAUSE": "all"}, "--data-dir", dir)
	if len(flag.Pause) != 1 || len(env.Pause) != 1 {
		t.Errorf("flag %q, environment %q", flag.Pause, env.Pause)
	}
}

func TestWriteBufferReachesTheNode(t *testing.T) {
	flag, _ := startWith(t, nil, "--data-dir", t.TempDir(), "--write-buffer", "32MiB")
	env, _ := startWith(t, map[string]string{"RINGCORE_WRITE_BUFFER": "48MiB"}, "--data-dir", t.TempDir())
	if flag.WriteBuffer != 32<<20 || env.WriteBuffer != 48<<20 {
		t.Errorf("flag %d, environment %d", flag.WriteBuffer, env.WriteBuffer)
	}
}

func TestSizesMayBeWrittenAsInKubernetes(t *testing.T) {
	file := writeConfig(t, "write_buffer = '512Mi'\ndisk_low = '1Ti'")
	cfg, got := startWith(t, map[string]string{"RINGCORE_DISK_CRITICAL": "2Gi"}, "--data-dir", t.TempDir(), "--config", file, "--hint-rate", "256Ki")
	if got.code != base.ExitOK || cfg.WriteBuffer != 512<<20 || cfg.HintBytes != 256<<10 {
		t.Errorf("a write buffer of %d, a rate of %d: %+v", cfg.WriteBuffer, cfg.HintBytes, got)
	}
}

// The stories set these fields themselves.
func TestFlagsReachTheNode(t *testing.T) {
	cfg, got := startWith(t, map[string]string{"RINGCORE_HOLD": "likes=1,metadata=2"},
		"--data-dir", t.TempDir(), "--hint-rate", "256KiB", "--background-iops", "50", "--insecure", "--zone", "a", "--buckets", "quorum", "--storage", "memory")
	if cfg.Hold["likes"] != 1 || cfg.Hold["metadata"] != 2 || cfg.HintBytes != 256<<10 || cfg.BackgroundIOPS != 50 || !cfg.Insecure || cfg.Zone != "a" || cfg.Buckets != "quorum" || cfg.Storage != "memory" {
		t.Errorf("%+v: %+v", cfg, got)
	}
}

// TestLayers: the file counts less than the environment, and that less than the
// command line.
func TestLayers(t *testing.T) {
	file := writeConfig(t, `
data_dir = "from-file"
name = "from-file"
disk_low = "10GiB"
zone = "from-file"
weight = 3
join = ["10.0.0.1:7400", "10.0.0.2:7400"]
insecure = true
`)
	env := map[string]string{"RINGCORE_NAME": "from-env", "RINGCORE_ZONE": "from-env", "RINGCORE_STORAGE": "memory", "RINGCORE_DISK_CRITICAL": "5%", "RINGCORE_CONFIG": file}
	cfg, got := startWith(t, env, "--zone", "from-flag")
	if got.code != base.ExitOK {
		t.Fatalf("%+v", got)
	}
	want := ringcore.Config{
		Dir: "from-file", Name: "from-env", Zone: "from-flag", Weight: 3, Join: []string{"10.0.0.1:7400", "10.0.0.2:7400"}, Insecure: true,
		Storage: "memory", DiskLow: "10GiB", DiskCritical: "5%", Addr: "127.0.0.1:7400", Partitions: 64, Replicas: 3,
		CompareEvery: 10 * time.Minute, VoterPatience: 30 * time.Second, Hold: map[string]int{}, Version: "devel",
		HandlerLimit: 2 * time.Minute, TaskLimit: 30 * time.Minute, TaskGrace: 25 * time.Second,
	}
	cfg.Logger = nil
	if diff := cmp.Diff(want, cfg, cmpopts.IgnoreUnexported(ringcore.Config{})); diff != "" {
		t.Error(diff)
	}
}

func TestConfigIsChecked(t *testing.T) {
	for text, want := range map[string]string{
		"naem = 1":                           `unknown key "naem"`,
		"name = 'node 1'":                    "node name",
		"weight = -1":                        "weight -1",
		"insecure = true\naddr = '10.0.0.1'": "must be host:port",
		"[node]\nname = 'a'":                 `unknown key "node"`,
		"weight = 'heavy'":                   "weight: invalid argument",
		"join = [1]":                         "1 in the list is no string",
		"name = 2020-01-01":                  "a string, number, boolean or list",
		"name = ":                            "toml",
		"weight = 1\nweight = 2":             "toml",
		"storage = 'tape'":                   "unknown storage",
		"disk_low = 'lots'":                  "--disk-low",
		"disk_critical = '-1%'":              "--disk-critical",
		"background_iops = -1":               "--background-iops",
		"write_buffer = '10%'":               "--write-buffer",
		"write_buffer = '3GiB'":              "from 16MiB to 2GiB",
		"hint_rate = '10%'":                  "--hint-rate",
		"addr = '0.0.0.0:7400'":              "reachable from other machines",
		"http_addr = 'nonsense'":             "--http-addr",
		"log_level = 'deafening'\n":          "unknown log level",
	} {
		_, got := startWith(t, nil, "--data-dir", "d", "--config", writeConfig(t, text))
		if got.code != base.ExitUsage && got.code != base.ExitRefused || !strings.Contains(got.err, want) {
			t.Errorf("%q: %+v, want %s", text, got, want)
		}
	}
	if _, got := startWith(t, map[string]string{"RINGCORE_WEIGHT": "x"}, "--data-dir", "d"); got.code != base.ExitUsage ||
		!strings.Contains(got.err, "RINGCORE_WEIGHT") {
		t.Errorf("%+v", got)
	}
	if _, got := startWith(t, nil, "--config", filepath.Join(t.TempDir(), "none.toml")); got.code != base.ExitUsage {
		t.Errorf("%+v", got)
	}
}

// TestEveryFlagIsASetting: what start and dev take on the command line, they take
// from the environment and the file.
func TestEveryFlagIsASetting(t *testing.T) {
	a := &base.App{}
	root := commands.Root(a)
	for use, names := range map[string][]string{"start": serve.StartNames, "dev": serve.DevNames} {
		cmd, _, err := root.Find([]string{use})
		if err != nil {
			t.Fatal(err)
		}
		cmd.LocalNonPersistentFlags().VisitAll(func(flag *pflag.Flag) {
			if !flag.Hidden && flag.Name != "help" && flag.Name != "config" && !slices.Contains(names, flag.Name) {
				t.Errorf("%s: the flag %s is no setting", use, flag.Name)
			}
		})
		for _, name := range names {
			if cmd.Flags().Lookup(name) == nil {
				t.Errorf("%s has no flag %s", use, name)
			}
		}
	}
}

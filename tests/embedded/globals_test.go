package embedded

import (
	"expvar"
	"flag"
	"fmt"
	"io/fs"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"runtime"
	"runtime/metrics"
	"runtime/pprof"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel"
	sdk "go.opentelemetry.io/otel/sdk/trace"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin/ringcoreotel"
	"github.com/ringcore/ringcore/admin/ringcoreprom"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	_ "github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/workflow"
)

// wantPristineGlobals checks the process against one that imports only Prometheus and OpenTelemetry.
func wantPristineGlobals(t *testing.T) {
	t.Helper()
	for _, path := range []string{"/", "/metrics", "/debug/pprof/", "/debug/requests", "/debug/rpc", "/v1/ring"} {
		if _, pattern := http.DefaultServeMux.Handler(httptest.NewRequest("GET", path, nil)); pattern != "" {
			t.Errorf("http.DefaultServeMux serves %s", pattern)
		}
	}
	families, err := prometheus.DefaultGatherer.Gather()
	if err != nil {
		t.Error(err)
	}
	for _, f := range families {
		if name := f.GetName(); !strings.HasPrefix(name, "go_") && !strings.HasPrefix(name, "process_") {
			t.Errorf("the default registry has %s", name)
		}
	}
	for _, global := range []any{otel.GetTracerProvider(), otel.GetMeterProvider(), otel.GetTextMapPropagator(), otel.GetErrorHandler()} {
		if kind := fmt.Sprintf("%T", global); !strings.HasPrefix(kind, "*global.") && !strings.HasSuffix(kind, ".ErrDelegator") {
			t.Errorf("OpenTelemetry has a global %s", kind)
		}
	}
	flag.VisitAll(func(f *flag.Flag) {
		if !strings.HasPrefix(f.Name, "test.") {
			t.Errorf("there is a flag -%s", f.Name)
		}
	})
	expvar.Do(func(v expvar.KeyValue) {
		if v.Key != "cmdline" && v.Key != "memstats" {
			t.Errorf("expvar has %s", v.Key)
		}
	})
	if kind := fmt.Sprintf("%T", slog.Default().Handler()); kind != "*slog.defaultHandler" {
		t.Errorf("the default logger has a %s", kind)
	}
	if _, toFile := log.Writer().(*os.File); !toFile || log.Flags() != log.LstdFlags || log.Prefix() != "" {
		t.Error("package log has other settings")
	}
	var stacks strings.Builder
	pprof.Lookup("goroutine").WriteTo(&stacks, 1)
	if strings.Contains(stacks.String(), "os/signal.") {
		t.Error("something has asked for signals")
	}
}

func runtimeSettings() string {
	gc := []metrics.Sample{{Name: "/gc/gogc:percent"}, {Name: "/gc/gomemlimit:bytes"}}
	metrics.Read(gc)
	return fmt.Sprint(gc[0].Value.Uint64(), gc[1].Value.Uint64(), runtime.GOMAXPROCS(0), runtime.SetMutexProfileFraction(-1))
}

func TestImportAndOpenChangeNothingGlobal(t *testing.T) {
	wantPristineGlobals(t)
	before := runtimeSettings()

	const anyPort = "127.0.0.1:0"
	s := &shop{provider: sdk.NewTracerProvider()}
	n, err := ringcore.Open(t.Context(), ringcore.Config{
		Dir: testenv.TempDir(t), Partitions: 8, Addr: anyPort, GossipAddr: anyPort, HTTPAddr: anyPort, RESPAddr: anyPort,
		Services: []ringcore.Service{workflow.Service("shop", s.parts()...)},
		Logger:   slog.New(slog.DiscardHandler), Tracer: ringcoreotel.Tracer(s.provider),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	if err := n.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(ringcoreprom.Collector(n))
	gather(t, registry)

	wantPristineGlobals(t)
	if now := runtimeSettings(); now != before {
		t.Errorf("the runtime's settings were %s, and are %s", before, now)
	}
}

// Some global state cannot be read back, and some code runs only after a fault. So this test reads the source.
// debug.SetCrashOutput is not listed: see Config.KeepCrashOutput.
func TestLibraryCallsNoGlobalSetter(t *testing.T) {
	setter := regexp.MustCompile(`\b(gob\.Register|mime\.AddExtensionType|signal\.(Notify|Ignore|Reset)|sql\.Register|rand\.Seed|` +
		`debug\.Set(GCPercent|Max|Traceback|MemoryLimit\([^-])|runtime\.(GOMAXPROCS\([^0]|Set\w+Profile)|s?log\.Set(Default|Output|Flags|Prefix|Log)|` +
		`os\.(Setenv|Chdir)|(syscall|unix)\.(Umask|Setrlimit)|http\.Handle(Func)?\(|pprof\.NewProfile|go-metrics(/compat)?")`)
	programs := []string{".git", "bin", "dist", "cli", "examples", "testdata", "internal/testkit", "tools"}
	root := os.DirFS("../..")
	err := fs.WalkDir(root, ".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains(programs, path):
			return fs.SkipDir
		case !strings.HasSuffix(path, ".go"), strings.HasSuffix(path, "_test.go"):
			return nil
		}
		source, err := fs.ReadFile(root, path)
		for line := range strings.Lines(string(source)) {
			code, _, _ := strings.Cut(line, "//")
			if strings.Contains(code, ".") && setter.MatchString(code) {
				t.Errorf("%s changes the whole process: %s", path, strings.TrimSpace(code))
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

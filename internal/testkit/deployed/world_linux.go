package deployed

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// childVariable has the directory of a World, in its process.
const childVariable = "RINGCORE_TEST_CHILD"

const (
	tick     = 100 * time.Millisecond
	patience = 5 * time.Minute // a guard against hangs
)

// World is the network of one test, and all that runs in it.
type World struct {
	Images map[string]Image
	Dir    string // has the logs; its folder "archive" is /archive in every container, and stands in for S3

	t         *testing.T
	running   sync.WaitGroup
	addresses int // how many were given out

	mu        sync.Mutex // guards the rest
	instances []*Instance
	balancers map[string]*balancer // by DNS name
	policies  map[string]policy
}

// Isolate runs test t again, in a process with its own network, mounts and process IDs. There InWorld is true.
// Everything that the process starts or mounts ends with it.
func Isolate(t *testing.T, dir string) {
	pattern := "^" + strings.ReplaceAll(t.Name(), "/", "$/^") + "$"
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run", pattern)
	cmd.Env = append(os.Environ(), childVariable+"="+dir)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWPID, Unshareflags: syscall.CLONE_NEWNS}
	cmd.Stdout = t.Output()
	cmd.Stderr = cmd.Stdout
	if err := cmd.Run(); err != nil {
		t.Errorf("%v; the logs are in %s", err, dir)
	}
}

// InWorld reports whether Isolate has started this process.
func InWorld() bool { return os.Getenv(childVariable) != "" && os.Getpid() == 1 }

// NewWorld makes this process a router and a DNS server.
func NewWorld(t *testing.T) *World {
	if !InWorld() {
		t.Fatal("a World changes routes and mounts: use Isolate")
	}
	w := &World{t: t, Dir: os.Getenv(childVariable), balancers: map[string]*balancer{}, policies: map[string]policy{}}
	t.Cleanup(w.running.Wait)
	syscall.Umask(0o022)
	w.must(syscall.Mount("proc", "/proc", "proc", 0, ""))
	w.must(os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0))
	w.must(ip("link set lo up", "address add "+routerIP+" dev lo", "route add blackhole "+subnet))
	w.must(os.MkdirAll(filepath.Join(w.Dir, "archive"), 0o755))
	w.must(os.Chown(filepath.Join(w.Dir, "archive"), nonroot, nonroot))
	w.startDNS()
	w.running.Go(w.followEndpoints)
	return w
}

func (w *World) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// Logf logs with the time, by which the nodes' logs can be searched.
func (w *World) Logf(format string, args ...any) {
	w.t.Helper()
	w.t.Logf(time.Now().UTC().Format("15:04:05.000 ")+format, args...)
}

// Await calls try until it succeeds.
func (w *World) Await(what string, try func() error) {
	w.t.Helper()
	w.poll(what, time.Second, try)
}

func (w *World) poll(what string, every time.Duration, try func() error) {
	w.t.Helper()
	for began := time.Now(); ; system.Sleep(w.t.Context(), every) {
		err := try()
		if err == nil {
			return
		}
		if time.Since(began) > patience {
			w.t.Fatalf("waiting for %s: %v", what, err)
		}
	}
}

// NewDir returns a new, empty directory.
func (w *World) NewDir(name string) string {
	parent := filepath.Join(w.Dir, "files")
	w.must(os.MkdirAll(parent, 0o755))
	dir, err := os.MkdirTemp(parent, name+"-")
	w.must(err)
	w.must(os.Chmod(dir, 0o755))
	return dir
}

func (w *World) image(name string) Image {
	if strings.HasPrefix(name, "busybox:") {
		return MachineTools()
	}
	image, ok := w.Images[name]
	if !ok {
		w.t.Fatalf("there is no image %s", name)
	}
	return image
}

// selected returns the instances that match. The caller holds mu.
func (w *World) selected(match func(*Instance) bool) []*Instance {
	return slices.DeleteFunc(slices.Clone(w.instances), func(in *Instance) bool { return !match(in) })
}

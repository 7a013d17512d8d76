package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/launch"
	"github.com/ringcore/ringcore/metadata/ring"
)

// process is a node running as a process of its own.
type process struct {
	t                *testing.T
	name             string
	args             []string              // of start, but for the addresses
	env              []string              // besides that of the test
	fixed            bool                  // the addresses are in args
	spawn            func(*exec.Cmd) error // starts it; nil: here
	addr, http, resp string                // as its ready line says

	proc *launch.Process // its latest run
	log  launch.Log      // of all its runs
}

// startProcess starts a node and waits until it serves. Empty addresses are free ports.
func startProcess(t *testing.T, name string, args ...string) *process {
	t.Helper()
	p := &process{t: t, name: name, args: append([]string{"--name", name, "--data-dir", filepath.Join(t.TempDir(), name)}, args...)}
	p.start("--addr", freeAddr(t))
	p.awaitReady()
	t.Cleanup(func() { p.kill() })
	return p
}

func (p *process) start(args ...string) {
	p.t.Helper()
	cmd := exec.Command("ringcore", append(append([]string{"start"}, p.args...), args...)...)
	cmd.Env = append(os.Environ(), p.env...)
	p.launch(cmd)
}

func (p *process) launch(cmd *exec.Cmd) {
	p.t.Helper()
	p.log.Echo = os.Getenv("RINGCORE_TEST_LOG") != ""
	proc, err := launch.Start(cmd, launch.Options{Log: &p.log, Spawn: p.spawn})
	if err != nil {
		p.t.Fatal(err)
	}
	p.proc = proc
}

func (p *process) said() string { return p.log.String() }

// awaitReady waits for the ready line, and takes the node's addresses from it.
func (p *process) awaitReady() {
	p.t.Helper()
	if err := p.proc.AwaitReadyWithin(time.Minute); err != nil {
		p.t.Fatal(err)
	}
	for name, addr := range map[string]*string{"addr": &p.addr, "http": &p.http, "resp": &p.resp} {
		if value := p.proc.Field(name); *addr != value { // a load may read it during a restart in place
			*addr = value
		}
	}
}

// kill ends the latest run with SIGKILL, as a crash would, and waits for it.
func (p *process) kill() { p.proc.Kill() }

// stop ends the process with SIGTERM; it must exit with 0.
func (p *process) stop() {
	p.t.Helper()
	p.signal(syscall.SIGTERM)
	p.awaitExit(0)
}

func (p *process) signal(s syscall.Signal) {
	p.t.Helper()
	if err := p.proc.Signal(s); err != nil {
		p.t.Fatal(err)
	}
}

// freeze sends SIGSTOP, and waits until the process has stopped: until then it may answer.
func freeze(p *process) {
	p.t.Helper()
	p.signal(syscall.SIGSTOP)
	var status syscall.WaitStatus
	err := error(syscall.EINTR)
	for errors.Is(err, syscall.EINTR) {
		_, err = syscall.Wait4(p.proc.PID(), &status, syscall.WUNTRACED, nil)
	}
	if err != nil || !status.Stopped() {
		p.t.Fatalf("%s has not stopped: %#x, %v", p.name, status, err)
	}
}

func thaw(p *process) { p.signal(syscall.SIGCONT) }

func (p *process) awaitExit(code int) {
	p.t.Helper()
	select {
	case <-p.proc.Exited():
	case <-time.After(time.Minute):
		p.t.Fatalf("%s has not ended\n%s", p.name, p.said())
	}
	if got := p.proc.Cmd.ProcessState.ExitCode(); got != code {
		p.t.Fatalf("%s exited with %d, want %d\n%s", p.name, got, code, p.said())
	}
}

// restart starts the node again where it was before.
func (p *process) restart() {
	p.t.Helper()
	p.start(p.places()...)
	p.awaitReady()
}

func (p *process) places() []string {
	if p.fixed {
		return nil
	}
	return []string{"--addr", p.addr}
}

// ringcore runs a command against p and returns what it printed and its exit code.
func (p *process) ringcore(args ...string) (stdout, stderr string, code int) {
	p.t.Helper()
	var out, errOut strings.Builder
	cmd := exec.Command("ringcore", append([]string{"--endpoint", "http://" + p.http}, args...)...)
	cmd.Stdout, cmd.Stderr = &out, &errOut
	if err := cmd.Run(); err != nil && cmd.ProcessState == nil {
		p.t.Fatal(err)
	}
	return out.String(), errOut.String(), cmd.ProcessState.ExitCode()
}

// ok is ringcore for a command that must succeed.
func (p *process) ok(args ...string) string {
	p.t.Helper()
	out, errOut, code := p.ringcore(args...)
	if code != 0 {
		p.t.Fatalf("%s at %s: exit %d: %s", strings.Join(args, " "), p.name, code, errOut)
	}
	return strings.TrimSuffix(out, "\n")
}

// get asks p's HTTP API and decodes the JSON answer.
func (p *process) get(path string, v any) error {
	c := http.Client{Timeout: 20 * time.Second} // the process may be stopped
	resp, err := c.Get("http://" + p.http + path)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", resp.Status, b)
	}
	return json.Unmarshal(b, v)
}

// dir is p's data directory.
func (p *process) dir() string { return p.args[slices.Index(p.args, "--data-dir")+1] }

// until waits for a condition; at most for a minute.
func until(t *testing.T, what string, ok func() error) {
	t.Helper()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	limit := time.After(time.Minute)
	var err error
	for {
		if err = ok(); err == nil {
			return
		}
		select {
		case <-tick.C:
		case <-limit:
			t.Fatalf("%s: still not after a minute: %v", what, err)
		}
	}
}

// settle waits until all nodes know and reach the same members and nothing moves.
func settle(t *testing.T, nodes ...*process) {
	t.Helper()
	for _, p := range nodes {
		until(t, "the cluster settles at "+p.name, func() error {
			var members []struct {
				Name, Status string
				Up           bool
			}
			if err := p.get("/v1/members", &members); err != nil {
				return err
			}
			if len(members) != len(nodes) {
				return fmt.Errorf("%d members: %v", len(members), members)
			}
			for _, m := range members {
				if m.Status != "valid" || !m.Up {
					return fmt.Errorf("%s is %s, up: %v", m.Name, m.Status, m.Up)
				}
			}
			var moving struct {
				Active  []json.RawMessage
				Waiting int
			}
			if err := p.get("/v1/transfers", &moving); err != nil {
				return err
			}
			if len(moving.Active)+moving.Waiting > 0 {
				return errors.New("transfers are under way")
			}
			return nil
		})
	}
}

// saved waits until the metadata on every node's disk is as new as what the first one
// knows. A kill takes what is younger away, and a node alone gets it from nobody.
func saved(t *testing.T, nodes ...*process) {
	t.Helper()
	until(t, "all have the newest metadata on the disk", func() error {
		var view struct{ Epoch ring.Epoch }
		if err := nodes[0].get("/v1/ring", &view); err != nil {
			return err
		}
		newest := view.Epoch
		for _, p := range nodes {
			files, err := filepath.Glob(filepath.Join(p.dir(), "clusters", "*", "state.json"))
			if err != nil || len(files) != 1 { // or that of its former cluster is still there
				return fmt.Errorf("%s has %v: %w", p.name, files, err)
			}
			var file struct{ State struct{ Epoch ring.Epoch } }
			if b, err := os.ReadFile(files[0]); err != nil || json.Unmarshal(b, &file) != nil || file.State.Epoch != newest {
				return fmt.Errorf("%s has saved epoch %d of %d: %w", p.name, file.State.Epoch, newest, err)
			}
		}
		return nil
	})
}

package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/launch"
)

// proc is a server that runs as a process of its own.
type proc struct{ *launch.Process }

// startProc starts a command in a folder.
func startProc(dir string, command []string) (*proc, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Dir = dir
	// Ctrl-C is for us alone: we stop the servers.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	p, err := launch.Start(cmd, launch.Options{Log: &launch.Log{Path: filepath.Join(dir, "log")}})
	if err != nil {
		return nil, err
	}
	return &proc{p}, nil
}

// megabytes reads a field of /proc/<pid>/status, such as VmRSS.
func (p *proc) megabytes(field string) (float64, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID()))
	if err != nil {
		return 0, err
	}
	var kB float64
	_, rest, _ := strings.Cut(string(status), field+":")
	_, err = fmt.Sscan(rest, &kB)
	return kB * 1024 / 1e6, err
}

// until waits for a condition. A try has five seconds.
func until(ctx context.Context, what string, ok func(context.Context) bool) error {
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		try, end := context.WithTimeout(ctx, 5*time.Second)
		done := ok(try)
		end()
		if done {
			return nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("wait until %s: %w", what, ctx.Err())
		}
	}
}

// freePorts are ports that nobody listens on now.
func freePorts(n int) ([]int, error) {
	var ports []int
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer func() { _ = l.Close() }() // at the end, so that they are different ones
		ports = append(ports, l.Addr().(*net.TCPAddr).Port)
	}
	return ports, nil
}

// at is an address on this machine.
func at(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

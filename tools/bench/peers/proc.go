package main

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// proc is a server that runs as a process of its own.
type proc struct {
	cmd     *exec.Cmd
	log     string        // file with what it says on standard error
	ready   string        // the line with which it said that it serves
	readied chan string   // delivers that line
	ended   chan struct{} // closed when the process has ended
}

// startProc starts a command in a folder.
func startProc(dir string, command []string) (*proc, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	p := &proc{cmd: exec.Command(command[0], command[1:]...), log: filepath.Join(dir, "log"), readied: make(chan string, 1), ended: make(chan struct{})}
	log, err := os.Create(p.log)
	if err != nil {
		return nil, err
	}
	defer func() { _ = log.Close() }()
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	p.cmd.Dir, p.cmd.Stderr = dir, log
	// Ctrl-C is for us alone: we stop the servers.
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		lines := bufio.NewScanner(out)
		for lines.Scan() {
			if strings.HasPrefix(lines.Text(), "ready") && len(p.readied) == 0 {
				p.readied <- lines.Text()
			}
		}
		_ = p.cmd.Wait()
		close(p.ended)
	}()
	return p, nil
}

// awaitReady waits for a line that begins with the word ready.
func (p *proc) awaitReady(ctx context.Context) error {
	select {
	case p.ready = <-p.readied:
		return nil
	case <-p.ended:
	case <-ctx.Done():
	}
	return fmt.Errorf("%s is not ready: %s", p.cmd.Dir, p.said())
}

// said is the end of what the process says.
func (p *proc) said() string {
	b, _ := os.ReadFile(p.log)
	return string(b[max(0, len(b)-2000):])
}

// megabytes reads a field of /proc/<pid>/status, such as VmRSS.
func (p *proc) megabytes(field string) (float64, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.pid()))
	if err != nil {
		return 0, err
	}
	var kB float64
	_, rest, _ := strings.Cut(string(status), field+":")
	_, err = fmt.Sscan(rest, &kB)
	return kB * 1024 / 1e6, err
}

func (p *proc) pid() int { return p.cmd.Process.Pid }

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

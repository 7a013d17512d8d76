// Package launch runs nodes and other servers as real processes, for tests and benchmarks.
//
// The caller prepares the command, with its arguments and environment. [Start] makes a [Process] of it, whose
// standard error goes to a [Log]. One goroutine reads the standard output and waits for the process. The caller waits
// for that goroutine with [Process.Stop], [Process.Kill] or [Process.Exited].
//
// The package imports only the standard library, because benchmarks copy it into checkouts of older releases.
package launch

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"time"
)

// Options say how to start a process. The zero value suits `ringcore start`.
type Options struct {
	Log   *Log                  // if nil, a new one in memory
	Ready string                // how the ready line begins; "ready" if empty
	Spawn func(*exec.Cmd) error // replaces Cmd.Start, for example to enter a network namespace
}

// Process is one run of a server. A restart is a new Process.
type Process struct {
	Cmd *exec.Cmd // its ProcessState may be read once the process has exited
	Log *Log

	ready     chan struct{}
	readyLine string // set before ready is closed
	exited    chan struct{}
	err       error // of Cmd.Wait; set before exited is closed
}

// Start starts cmd, and does not wait until it serves. If the caller has set cmd.Stdout, no ready line is read.
func Start(cmd *exec.Cmd, o Options) (_ *Process, err error) {
	p := &Process{Cmd: cmd, Log: cmp.Or(o.Log, new(Log)), ready: make(chan struct{}), exited: make(chan struct{})}
	cmd.Stderr = p.Log
	if p.Log.Path != "" {
		file, err := p.Log.open()
		if err != nil {
			return nil, err
		}
		defer func() { _ = file.Close() }() // the process has its own descriptor
		cmd.Stderr = file
	}
	var out io.Reader
	if cmd.Stdout == nil {
		if out, err = cmd.StdoutPipe(); err != nil {
			return nil, err
		}
	}
	if o.Spawn == nil {
		o.Spawn = (*exec.Cmd).Start
	}
	if err := o.Spawn(cmd); err != nil {
		return nil, err
	}
	go func() {
		if out != nil {
			p.read(out, cmp.Or(o.Ready, "ready"))
		}
		p.err = cmd.Wait()
		close(p.exited)
	}()
	return p, nil
}

// read looks for the ready line. It discards all other output, since a full pipe would block the process.
func (p *Process) read(out io.Reader, prefix string) {
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if strings.HasPrefix(lines.Text(), prefix) {
			p.readyLine = lines.Text()
			close(p.ready)
			break
		}
	}
	_, _ = io.Copy(io.Discard, out)
}

// Ready is closed when the process has printed its ready line.
func (p *Process) Ready() <-chan struct{} { return p.ready }

// Exited is closed when the process has ended, and its log is complete.
func (p *Process) Exited() <-chan struct{} { return p.exited }

// AwaitReady waits for the ready line. If the process or ctx ends first, the error quotes the log.
func (p *Process) AwaitReady(ctx context.Context) error {
	select {
	case <-p.ready:
		return nil
	case <-p.exited:
		if p.readyLine != "" {
			return nil
		}
		return fmt.Errorf("%s ended before it was ready: %s\n%s", p.Cmd, p.Cmd.ProcessState, p.Log)
	case <-ctx.Done():
		return fmt.Errorf("%s is not ready: %w\n%s", p.Cmd, ctx.Err(), p.Log)
	}
}

// AwaitReadyWithin is AwaitReady with a time limit in place of a context.
func (p *Process) AwaitReadyWithin(limit time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	return p.AwaitReady(ctx)
}

// Field returns a value of the ready line, such as that of "http", or "". The process must be ready.
func (p *Process) Field(name string) string {
	for field := range strings.FieldsSeq(p.readyLine) {
		if value, ok := strings.CutPrefix(field, name+"="); ok {
			return value
		}
	}
	return ""
}

// PID returns the process's id.
func (p *Process) PID() int { return p.Cmd.Process.Pid }

// Signal sends a signal, and does not wait.
func (p *Process) Signal(signal os.Signal) error { return p.Cmd.Process.Signal(signal) }

// Stop sends a signal, and waits until the process has ended. It fails unless the exit code is 0.
// Further calls return the same result.
func (p *Process) Stop(signal os.Signal) error {
	_ = p.Signal(signal) // it may have ended
	<-p.exited
	return p.err
}

// Kill ends the process as a crash would, and waits for it.
func (p *Process) Kill() { _ = p.Stop(os.Kill) }

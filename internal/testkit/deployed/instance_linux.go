package deployed

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// Instance is a pod, or a container of Compose.
type Instance struct {
	*Host

	w      *World
	group  string // its namespace or project
	labels map[string]string
	dns    dnsEntry

	before                       []*container // init containers
	main                         *container
	startup, liveness, readiness *probe
	preStop                      func(context.Context) error
	grace                        time.Duration
	backoff                      time.Duration // before the first restart; it doubles

	ready     atomic.Bool
	deleted   atomic.Bool // Kubernetes takes such a pod out of its Services, whatever the probe says
	exits     atomic.Int32
	terminate context.CancelFunc
	kill      context.CancelFunc
	done      chan struct{} // closed when no process runs or will run
}

type dnsEntry struct {
	name        string
	services    map[string]int // ports, by the name of their SRV record
	onlyIfReady bool
}

// Ready reports whether a balancer should use the instance.
func (in *Instance) Ready() bool { return in.ready.Load() && !in.deleted.Load() }

func (in *Instance) inDNS() bool { return !in.dns.onlyIfReady || in.Ready() }

// Exits counts how often the process has ended by itself.
func (in *Instance) Exits() int { return int(in.exits.Load()) }

func (in *Instance) logFile() string {
	return filepath.Join(in.w.Dir, fmt.Sprintf("%s.%s.%s.log", in.group, in.name, in.IP))
}

// Log returns all that its processes have printed.
func (in *Instance) Log() string {
	text, err := os.ReadFile(in.logFile())
	in.w.must(err)
	return string(text)
}

// AwaitReady returns as soon as the instance is ready.
func (in *Instance) AwaitReady() {
	in.w.poll(in.name, tick, func() error {
		if !in.Ready() {
			return errors.New("it is not ready: see " + in.logFile())
		}
		return nil
	})
}

func (w *World) register(in *Instance) {
	in.w = w
	w.mu.Lock()
	defer w.mu.Unlock()
	w.instances = append(w.instances, in)
}

func (w *World) launch(in *Instance) {
	w.register(in)
	w.Logf("%s/%s starts at %s", in.group, in.name, in.IP)
	log, err := os.Create(in.logFile())
	w.must(err)
	var alive, wanted context.Context
	alive, in.kill = context.WithCancel(w.t.Context())
	wanted, in.terminate = context.WithCancel(alive)
	in.done = make(chan struct{})
	w.running.Go(func() {
		defer close(in.done)
		err := errors.Join(in.supervise(alive, wanted, log), log.Close())
		if err != nil && wanted.Err() == nil {
			w.t.Errorf("%s: %v", in.name, err)
		}
	})
}

// supervise keeps the process running. The end of wanted sends it SIGTERM, and the end of alive SIGKILL.
func (in *Instance) supervise(alive, wanted context.Context, log *os.File) error {
	for _, c := range in.before {
		if _, err := c.run(wanted, c.command); err != nil {
			return err
		}
	}
	for backoff := in.backoff; wanted.Err() == nil; backoff *= 2 {
		cmd, err := in.main.start(alive, log, in.main.command)
		if err != nil {
			return err
		}
		forget := context.AfterFunc(wanted, func() { _ = cmd.Process.Signal(syscall.SIGTERM) })
		running, exited := context.WithCancel(alive)
		var probes sync.WaitGroup
		probes.Go(func() { in.runProbes(running) })
		_ = cmd.Wait() // the status is logged
		forget()
		exited()
		probes.Wait()
		in.ready.Store(false)
		if wanted.Err() == nil {
			in.exits.Add(1)
			in.w.Logf("%s/%s has ended: %s", in.group, in.name, cmd.ProcessState)
		}
		system.Sleep(wanted, backoff)
	}
	return nil
}

// stop ends the instance in order. The test fails if that takes longer than the grace period.
func (in *Instance) stop() {
	in.w.Logf("%s/%s stops", in.group, in.name)
	grace, cancel := context.WithTimeout(in.w.t.Context(), in.grace)
	defer cancel()
	if in.preStop != nil {
		in.w.must(in.preStop(grace))
	}
	in.terminate()
	select {
	case <-in.done:
	case <-grace.Done():
		in.w.t.Errorf("%s has not stopped within %s", in.name, in.grace)
	}
	in.remove()
}

// remove ends the instance as the loss of its machine would.
func (in *Instance) remove() {
	in.w.must(in.unplug())
	in.kill()
	<-in.done
	in.w.mu.Lock()
	defer in.w.mu.Unlock()
	in.w.instances = slices.DeleteFunc(in.w.instances, func(other *Instance) bool { return other == in })
}

//go:build linux && (amd64 || arm64)

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/ringcore/ringcore/internal/testkit/launch"
)

var errEnded = errors.New("the server has ended")

// server is a process with a volume and a cgroup of its own.
type server struct {
	*volume
	group   cgroup
	memory  int // its limit, in bytes
	log     launch.Log
	process *launch.Process // nil while it is stopped
}

func (t *trial) newServer(ctx context.Context, name string) (_ *server, err error) {
	s := &server{memory: scaled(*memory << 20)}
	if s.volume, err = t.newVolume(ctx); err != nil {
		return nil, err
	}
	if s.group, err = t.newCgroup(); err != nil {
		return nil, err
	}
	dir := cmp.Or(*logs, filepath.Dir(s.dir))
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	s.log.Path = filepath.Join(dir, fmt.Sprintf("%s-%s-%s.log", t.row.name, t.build.name, name))
	if err := os.WriteFile(s.log.Path, nil, 0o644); err != nil { // drops the log of an earlier measurement
		return nil, err
	}
	t.onCleanUp(func() error {
		err := s.crash()
		s.stop(syscall.SIGKILL)
		return err
	})
	return s, nil
}

func (s *server) start(command ...string) (err error) {
	command = slices.Concat(s.group.prefix(), command)
	cmd := exec.Command(command[0], command[1:]...)
	// A node gives an eighth of GOMEMLIMIT to its memtables, and lets --write-buffer have a quarter.
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), fmt.Sprint("GOMEMLIMIT=", max(8*scaled(fullMemtables), 4*memtables()))}
	if *buffer != 0 {
		cmd.Env = append(cmd.Env, fmt.Sprint("RINGCORE_WRITE_BUFFER=", memtables()))
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	s.process, err = launch.Start(cmd, launch.Options{Log: &s.log})
	return err
}

func (s *server) stop(signal syscall.Signal) {
	if s.process == nil {
		return
	}
	_ = s.process.Stop(signal) // reports the signal
	state := s.process.Cmd.ProcessState
	progress("the server has used %s of CPU", state.UserTime()+state.SystemTime())
	s.process = nil
}

// crash returns an error if the process has ended without a call of stop.
func (s *server) crash() error {
	if s.process == nil {
		return nil
	}
	select {
	case <-s.process.Exited():
		return fmt.Errorf("%w (%s): %s", errEnded, s.process.Cmd.ProcessState, s.log.Tail(500))
	default:
		return nil
	}
}

func (s *server) throttle() error {
	return errors.Join(s.group.limitMemory(s.memory), s.group.throttle(s.volume, *iops/2, *mbps*1e6/2))
}

type servers []*server

func (all servers) throttle() (err error) {
	for _, s := range all {
		err = errors.Join(err, s.throttle())
	}
	return err
}

func (all servers) crash() (err error) {
	for _, s := range all {
		err = errors.Join(err, s.crash())
	}
	return err
}

// traffic returns the average traffic of the servers' volumes.
func (all servers) traffic() (sum traffic) {
	for _, s := range all {
		sum = sum.plus(s.traffic())
	}
	return sum.per(float64(len(all)))
}

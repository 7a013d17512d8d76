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
)

var errEnded = errors.New("the server has ended")

// server is a process with a volume and a cgroup of its own.
type server struct {
	*volume
	group cgroup
	log   *os.File
	cmd   *exec.Cmd // nil while it is stopped
	ended chan struct{}
}

func (t *trial) newServer(ctx context.Context, name string) (_ *server, err error) {
	s := new(server)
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
	if s.log, err = os.Create(filepath.Join(dir, fmt.Sprintf("%s-%s-%s.log", t.row.name, t.build.name, name))); err != nil {
		return nil, err
	}
	t.onCleanUp(func() error {
		err := s.crash()
		s.stop(syscall.SIGKILL)
		return errors.Join(err, s.log.Close())
	})
	return s, nil
}

func (s *server) start(command ...string) error {
	command = slices.Concat(s.group.prefix(), command)
	cmd := exec.Command(command[0], command[1:]...)
	// A node gives an eighth of GOMEMLIMIT to its memtables.
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), fmt.Sprint("GOMEMLIMIT=", 8*scaled(fullMemtables))}
	cmd.Stdout, cmd.Stderr = s.log, s.log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return err
	}
	s.cmd, s.ended = cmd, make(chan struct{})
	go func() {
		_ = cmd.Wait() // crash reports the state
		close(s.ended)
	}()
	return nil
}

func (s *server) stop(signal syscall.Signal) {
	if s.cmd == nil {
		return
	}
	_ = s.cmd.Process.Signal(signal) // it may have ended
	<-s.ended
	progress("the server has used %s of CPU", s.cmd.ProcessState.UserTime()+s.cmd.ProcessState.SystemTime())
	s.cmd = nil
}

// crash returns an error if the process has ended without a call of stop.
func (s *server) crash() error {
	if s.cmd == nil {
		return nil
	}
	select {
	case <-s.ended:
		said, err := os.ReadFile(s.log.Name())
		return errors.Join(err, fmt.Errorf("%w (%s): %s", errEnded, s.cmd.ProcessState, said[max(0, len(said)-500):]))
	default:
		return nil
	}
}

func (s *server) throttle() error {
	return errors.Join(s.group.limitMemory(), s.group.throttle(s.volume, *iops/2, *mbps*1e6/2))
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

// traffic is that of the average volume.
func (all servers) traffic() (sum traffic) {
	for _, s := range all {
		sum = sum.plus(s.traffic())
	}
	return sum.per(float64(len(all)))
}

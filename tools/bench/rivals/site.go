package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"
)

// site is a directory, and the servers that run in it.
type site struct {
	dir   string
	log   *os.File // of all servers
	stops []func()
}

func newSite() (*site, error) {
	links, err := net.Interfaces()
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(links, func(l net.Interface) bool { return l.Flags&(net.FlagUp|net.FlagLoopback) == net.FlagUp }) {
		return nil, errors.New("the servers would be open to a network: make bench NAME=workflows gives them a namespace of their own")
	}
	dir, err := os.MkdirTemp("", "rivals")
	if err != nil {
		return nil, err
	}
	log, err := os.Create(filepath.Join(dir, "log"))
	return &site{dir: dir, log: log}, err
}

// start starts a server, which the signal stops.
func (s *site) start(cmd *exec.Cmd, stop os.Signal) error {
	cmd.Dir = s.dir
	cmd.Stdout = s.log
	cmd.Stderr = s.log
	if err := cmd.Start(); err != nil {
		return err
	}
	s.stops = append(s.stops, func() {
		_ = cmd.Process.Signal(stop) // it may have ended
		_ = cmd.Wait()
	})
	return nil
}

// until repeats try until it succeeds, for up to a minute.
func (s *site) until(try func() error) error {
	for end := time.Now().Add(time.Minute); ; time.Sleep(200 * time.Millisecond) {
		err := try()
		if err == nil {
			return nil
		}
		if time.Now().After(end) {
			said, _ := os.ReadFile(s.log.Name())
			return fmt.Errorf("%w; the servers say:\n%s", err, said[max(0, len(said)-3000):])
		}
	}
}

func (s *site) close() error {
	for _, stop := range slices.Backward(s.stops) {
		stop()
	}
	return errors.Join(s.log.Close(), os.RemoveAll(s.dir))
}

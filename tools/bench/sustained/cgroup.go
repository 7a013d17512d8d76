//go:build linux && (amd64 || arm64)

package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// cgroup limits one server. With cgroup v2 its two folders are the same. Their parents are never changed.
type cgroup struct{ memory, io string }

func (t *trial) newCgroup() (g cgroup, _ error) {
	text, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return g, err
	}
	own := map[string]string{}
	for line := range strings.Lines(string(text)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		own[fields[1]] = filepath.Join("/sys/fs/cgroup", fields[1], fields[2])
	}
	if own["memory"] == "" {
		return t.newCgroupV2(cmp.Or(*parent, own[""]))
	}
	if own["blkio"] == "" {
		return g, errors.New("cgroup v1 lacks the controller blkio: mount it at /sys/fs/cgroup/blkio")
	}
	if g.memory, err = t.childOf(own["memory"]); err != nil {
		return g, err
	}
	g.io, err = t.childOf(own["blkio"])
	return g, err
}

func (t *trial) newCgroupV2(parent string) (cgroup, error) {
	dir, err := t.childOf(parent)
	if err != nil {
		return cgroup{}, err
	}
	for _, file := range []string{"io.max", "memory.max"} {
		if _, err := os.Stat(filepath.Join(dir, file)); err != nil {
			return cgroup{}, fmt.Errorf("%w: set CGROUP to a group whose cgroup.subtree_control has io and memory", err)
		}
	}
	return cgroup{dir, dir}, nil
}

func (t *trial) childOf(parent string) (string, error) {
	dir, err := os.MkdirTemp(parent, "ringcore-bench")
	if err == nil {
		t.onCleanUp(func() error { return whileBusy(func() error { return os.Remove(dir) }) })
	}
	return dir, err
}

func (g cgroup) isV2() bool { return g.io == g.memory }

// limitMemory limits the sum of the server's own memory and its page cache.
func (g cgroup) limitMemory(bytes int) error {
	if g.isV2() {
		return set(g.memory, "memory.max", bytes)
	}
	return whileBusy(func() error { return set(g.memory, "memory.limit_in_bytes", bytes) })
}

// throttle allows so many operations and bytes a second in each direction. Linux has no limit for their sum.
func (g cgroup) throttle(v *volume, operations, bytes int) error {
	if g.isV2() {
		return set(g.io, "io.max", fmt.Sprintf("%s riops=%[2]d wiops=%[2]d rbps=%[3]d wbps=%[3]d", v.number, operations, bytes))
	}
	limit := func(name string, n int) error {
		return set(g.io, "blkio.throttle."+name+"_device", fmt.Sprint(v.number, " ", n))
	}
	return errors.Join(limit("read_iops", operations), limit("write_iops", operations), limit("read_bps", bytes), limit("write_bps", bytes))
}

// prefix runs the command that follows it in the group.
func (g cgroup) prefix() []string {
	return []string{"sh", "-c", `echo $$ >"$0/cgroup.procs" && echo $$ >"$1/cgroup.procs" && shift && exec "$@"`, g.memory, g.io}
}

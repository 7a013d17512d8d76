package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// cpuUsage is CPU time until now.
type cpuUsage struct {
	own, servers time.Duration
	busy, all    time.Duration // of the machine; all includes idle time
}

// cpuClock is clock_getcpuclockid(3). The ticks of /proc are too coarse for short trials.
func cpuClock(pid int) int32 { return int32(^pid<<3 | 2) }

func usage(servers []*proc) (u cpuUsage, err error) {
	for _, who := range []int{syscall.RUSAGE_SELF, syscall.RUSAGE_CHILDREN} {
		var r syscall.Rusage
		if err := syscall.Getrusage(who, &r); err != nil {
			return u, err
		}
		u.own += time.Duration(r.Utime.Nano() + r.Stime.Nano())
	}
	for _, p := range servers {
		var t unix.Timespec
		if err := unix.ClockGettime(cpuClock(p.PID()), &t); err != nil {
			return u, fmt.Errorf("CPU time of process %d: %w", p.PID(), err)
		}
		u.servers += time.Duration(t.Nano())
	}
	stat, err := os.ReadFile("/proc/stat")
	if err != nil {
		return u, err
	}
	line, _, _ := bytes.Cut(stat, []byte("\n"))
	for i, f := range bytes.Fields(line)[1:9] { // user nice system idle iowait irq softirq steal
		n, err := strconv.ParseInt(string(f), 10, 64)
		if err != nil {
			return u, fmt.Errorf("/proc/stat: %w", err)
		}
		d := time.Duration(n) * 10 * time.Millisecond
		u.all += d
		if i != 3 && i != 4 {
			u.busy += d
		}
	}
	return u, nil
}

// machine describes this machine.
func machine() string {
	model := "unknown processor"
	if b, err := os.ReadFile("/proc/cpuinfo"); err == nil {
		for line := range strings.Lines(string(b)) {
			if name, v, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(name) == "model name" {
				model = strings.TrimSpace(v)
				break
			}
		}
	}
	kernel, _ := os.ReadFile("/proc/sys/kernel/osrelease")
	return fmt.Sprintf("%d × %s, Linux %s, %s", runtime.NumCPU(), model, strings.TrimSpace(string(kernel)), runtime.Version())
}

// needDisk skips a row unless so many bytes are free.
func (b *bench) needDisk(bytes int) error {
	var s unix.Statfs_t
	if err := unix.Statfs(b.work, &s); err != nil {
		return err
	}
	if s.Type == unix.TMPFS_MAGIC {
		return fmt.Errorf("%w: %s is in memory; set DIR to a folder on a disk", errSkipped, filepath.Dir(b.work))
	}
	if free := float64(s.Bavail) * float64(s.Frsize); free < float64(bytes) {
		return fmt.Errorf("%w: it needs %.1f GB of disk and %.1f are free; set DIR or a smaller size", errSkipped, float64(bytes)/1e9, free/1e9)
	}
	return nil
}

// eachFile opens every file below dir.
func eachFile(dir string, do func(*os.File) error) error {
	return filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return err
		}
		f, err := os.Open(path)
		if errors.Is(err, fs.ErrNotExist) { // a running node's temporary file
			return nil
		} else if err != nil {
			return err
		}
		defer func() { _ = f.Close() }()
		return do(f)
	})
}

// evict removes the files below dir from the page cache.
func evict(dir string) error {
	return eachFile(dir, func(f *os.File) error {
		return errors.Join(f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED))
	})
}

// pageCache is how many bytes of the files below dir are cached. It needs Linux 6.5.
func pageCache(dir string) (size uint64, err error) {
	err = eachFile(dir, func(f *os.File) error {
		var s unix.Cachestat_t
		err := unix.Cachestat(uint(f.Fd()), &unix.CachestatRange{}, &s, 0)
		size += s.Cache * uint64(os.Getpagesize())
		return err
	})
	return size, err
}

// memoryGroup creates a cgroup whose limit includes the page cache, and returns a command prefix that runs
// a program in it. By default it is a child of this process's group. The parent is never changed.
func (b *bench) memoryGroup(limit int64) (prefix []string, err error) {
	groups, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return nil, err
	}
	var parent, file string
	for line := range strings.SplitSeq(string(groups), "\n") {
		if _, path, ok := strings.Cut(line, ":memory:"); ok {
			parent, file = "memory"+path, "memory.limit_in_bytes"
			break
		}
		if path, ok := strings.CutPrefix(line, "0::"); ok {
			parent, file = path, "memory.max"
		}
	}
	dir, err := os.MkdirTemp(cmp.Or(b.cgroup, filepath.Join("/sys/fs/cgroup", parent)), "ringcore-bench")
	if err == nil {
		b.cleanup(func() {
			if err := os.Remove(dir); err != nil {
				note("%v", err)
			}
		})
		_, err = os.Stat(filepath.Join(dir, file))
	}
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, file), fmt.Append(nil, limit), 0)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: cannot limit memory (%w); set CGROUP to a cgroup whose children you may limit", errSkipped, err)
	}
	return []string{"sh", "-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, dir}, nil
}

// Package memory knows how much memory this process may use, and how a node shares it out.
package memory

import (
	"bufio"
	"bytes"
	"io/fs"
	"math"
	"os"
	"path"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
)

// Shares are the parts that a node may use. With 2 GiB or more each has its full size.
type Shares struct {
	Messages int64 // long requests and answers under way, of all listeners
	Tables   int64 // records that are not in their files yet, outside Go's heap; at times half as much again
	Cache    int64 // often read records, outside Go's heap
}

const (
	fullMessages, leastMessages = 256 << 20, 32 << 20
	fullTables, leastTables     = 192 << 20, 16 << 20
	fullCache                   = 256 << 20
)

// Share is for a process that may use so many bytes.
func Share(allowed int64) Shares { return share(allowed, dedicated.Load()) }

func share(allowed int64, dedicated bool) Shares {
	s := Shares{
		Messages: min(max(allowed/8, leastMessages), fullMessages),
		Tables:   min(max(allowed/8, leastTables), fullTables),
	}
	if s.Cache = s.Tables / 2; dedicated {
		// A cached record takes far less than its page does in the page cache, so the cache gets what a heap of
		// half the memory leaves.
		s.Cache = min(max(allowed/2-s.Tables*3/2-allowed/16, s.Cache), fullCache)
	}
	return s
}

// Dedicate declares that the process runs one node and limits its heap to Shares.Heap. The node then takes
// more memory outside the heap.
func Dedicate() { dedicated.Store(true) }

var dedicated atomic.Bool

// Heap is what is left for Go's heap.
func (s Shares) Heap(allowed int64) int64 {
	return max(allowed-s.Tables*3/2-s.Cache-allowed/16, allowed/2)
}

// Allowed is what this process may use: the least of GOMEMLIMIT, its control groups' limits and
// the machine's memory, or math.MaxInt64 if none is known. It is read once.
func Allowed() int64 { return allowed() }

var allowed = sync.OnceValue(func() int64 { return min(debug.SetMemoryLimit(-1), limitIn(os.DirFS("/"))) })

// limitIn reads the limits that Linux tells in files: those of a container are its control group's, or of one above it.
func limitIn(root fs.FS) int64 {
	least := int64(math.MaxInt64)
	note := func(text string, unit int64) {
		if n, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64); err == nil && n > 0 && n < math.MaxInt64/unit { // else it is "max"
			least = min(least, n*unit)
		}
	}
	if text, err := fs.ReadFile(root, "proc/meminfo"); err == nil {
		line, _, _ := strings.Cut(string(text), "\n") // MemTotal:  24689044 kB
		note(strings.TrimSuffix(strings.TrimPrefix(line, "MemTotal:"), "kB"), 1<<10)
	}
	groups, _ := fs.ReadFile(root, "proc/self/cgroup") // not there on other systems
	for lines := bufio.NewScanner(bytes.NewReader(groups)); lines.Scan(); {
		parts := strings.SplitN(lines.Text(), ":", 3) // 0::/a/b, and 7:memory:/a/b of version 1
		if len(parts) < 3 || parts[1] != "" && !slices.Contains(strings.Split(parts[1], ","), "memory") {
			continue
		}
		mount, files := "sys/fs/cgroup", []string{"memory.max", "memory.high"} // above the latter a process is throttled
		if parts[1] != "" {
			mount, files = "sys/fs/cgroup/memory", []string{"memory.limit_in_bytes"}
		}
		for group := path.Clean("/" + parts[2]); ; group = path.Dir(group) { // in a container the path may be one outside it
			for _, file := range files {
				if text, err := fs.ReadFile(root, path.Join(mount, group, file)); err == nil {
					note(string(text), 1)
				}
			}
			if group == "/" {
				break
			}
		}
	}
	return least
}

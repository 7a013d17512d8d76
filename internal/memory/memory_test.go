package memory

import (
	"math"
	"testing"
	"testing/fstest"
)

func TestLimits(t *testing.T) {
	machine := "MemTotal:       24689044 kB\nMemFree: 1 kB\n"
	for _, x := range []struct {
		name  string
		files map[string]string
		want  int64
	}{
		{"another system", nil, math.MaxInt64},
		{"no container", map[string]string{"proc/meminfo": machine, "proc/self/cgroup": "0::/user.slice\n", "sys/fs/cgroup/user.slice/memory.max": "max\n"}, 24689044 << 10},
		{"container", map[string]string{"proc/meminfo": machine, "proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "536870912\n"}, 512 << 20},
		{"throttled below its limit", map[string]string{"proc/meminfo": machine, "proc/self/cgroup": "0::/a\n", "sys/fs/cgroup/a/memory.max": "1073741824\n", "sys/fs/cgroup/a/memory.high": "536870912\n"}, 512 << 20},
		{"version 1 mounted with another controller", map[string]string{"proc/meminfo": machine, "proc/self/cgroup": "7:cpu,memory:/x\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": "268435456\n"}, 256 << 20},
		{"a group above", map[string]string{"proc/meminfo": machine, "proc/self/cgroup": "0::/a/b\n", "sys/fs/cgroup/a/memory.max": "1073741824\n", "sys/fs/cgroup/a/b/memory.max": "max\n"}, 1 << 30},
		{"a path of outside", map[string]string{"proc/meminfo": machine, "proc/self/cgroup": "0::/../../pod\n", "sys/fs/cgroup/memory.max": "1073741824\n"}, 1 << 30},
		{"version 1", map[string]string{"proc/meminfo": machine, "proc/self/cgroup": "8:cpu:/x\n7:memory:/docker/1\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": "268435456\n"}, 256 << 20},
		{"version 1 without a limit", map[string]string{"proc/meminfo": machine, "proc/self/cgroup": "7:memory:/\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n"}, 24689044 << 10},
	} {
		root := fstest.MapFS{}
		for name, text := range x.files {
			root[name] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := limitIn(root); got != x.want {
			t.Errorf("%s: %d, want %d", x.name, got, x.want)
		}
	}
	if m := Share(512 << 20); m.Messages != 64<<20 || m.Tables != 64<<20 {
		t.Errorf("512 MiB: %+v", m)
	}
	if m := Share(math.MaxInt64); m.Messages != fullMessages || m.Tables != fullTables {
		t.Errorf("no limit: %+v", m)
	}
}

func TestSharesFit(t *testing.T) {
	for allowed := int64(128 << 20); allowed < 64<<30; allowed += allowed / 8 {
		if s := share(allowed, false); s.Cache != s.Tables/2 {
			t.Errorf("beside an unlimited heap, of %d bytes: %+v", allowed, s)
		}
		s := share(allowed, true)
		if heap := s.Heap(allowed); heap+s.Tables*3/2+s.Cache+allowed/16 > allowed+1 || heap < allowed/2 || s.Cache < min(allowed/5, fullCache) {
			t.Errorf("of %d bytes: %+v, and a heap of %d", allowed, s, heap)
		}
	}
}

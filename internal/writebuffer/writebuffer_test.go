package writebuffer

import (
	"math"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/memory"
)

func TestCheck(t *testing.T) {
	for _, x := range []struct {
		size, allowed int64
		refusal       string
	}{
		{0, 1 << 20, ""},
		{16 << 20, 64 << 20, ""},
		{1 << 30, 4 << 30, ""},
		{2 << 30, math.MaxInt64, ""},
		{-1, 4 << 30, "from 16MiB to 2GiB"},
		{1024, 4 << 30, "from 16MiB to 2GiB"},
		{2<<30 + 1, math.MaxInt64, "from 16MiB to 2GiB"},
		{1 << 30, 3 << 30, "over a quarter of the 3072 MiB"},
	} {
		err := Check(x.size, x.allowed)
		if (err == nil) != (x.refusal == "") || err != nil && !strings.Contains(err.Error(), x.refusal) {
			t.Errorf("%d of %d bytes: %v, want %q", x.size, x.allowed, err, x.refusal)
		}
	}
}

func TestLargestBufferFits(t *testing.T) {
	memory.Dedicate() // for the largest cache
	for allowed := int64(128 << 20); allowed < 64<<30; allowed += allowed / 8 {
		if s := Shares(0, allowed); s != memory.Share(allowed) {
			t.Errorf("the default of %d bytes: %+v", allowed, s)
		}
		size := min(allowed/memoryShare, most)
		s := Shares(size, allowed)
		if heap := s.Heap(allowed); s.Tables != size || s.Cache <= 0 || heap+size*3/2+s.Cache+allowed/16 > allowed+1 {
			t.Errorf("of %d bytes: %+v, and a heap of %d", allowed, s, heap)
		}
	}
}

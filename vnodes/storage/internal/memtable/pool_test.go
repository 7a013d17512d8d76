package memtable

import "testing"

// Allocations that just miss a shared block use up a table's refs and the process's mappings soonest.
func TestLimitBoundsMappings(t *testing.T) {
	const n = blockSize/4 + 1
	for limit, want := range map[int64]int64{288 << 20: n, 3 << 30: (3 << 30) / maxMappings} {
		pool := NewPool(false)
		pool.SetLimit(limit)
		table := New(pool)
		table.alloc(n)
		if table.Bytes() != want {
			t.Errorf("with a limit of %d it counts as %d bytes, want %d", limit, table.Bytes(), want)
		}
		if blocks := limit / min(table.Bytes(), blockSize); blocks >= 1<<(32-blockBits)-1 {
			t.Errorf("with a limit of %d a table may have %d blocks", limit, blocks)
		}
		table.Free()
		pool.Close()
	}
}

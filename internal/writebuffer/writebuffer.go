// Package writebuffer says which sizes --write-buffer may have, and what a size leaves for the other uses of memory.
package writebuffer

import (
	"fmt"

	"github.com/ringcore/ringcore/internal/memory"
)

const (
	least = 16 << 20
	// All of the buffer, and half as much again, may be in one memtable, which can address 4 GiB.
	most = 2 << 30
	// With more than 1/memoryShare of the memory, the heap would not keep its half.
	memoryShare = 4
)

// Check refuses a size that a process with allowed bytes of memory cannot use. 0 is the default.
func Check(size, allowed int64) error {
	switch {
	case size == 0:
		return nil
	case size < least || size > most:
		return fmt.Errorf("--write-buffer is %d bytes: it must be from 16MiB to 2GiB, or left out for the default", size)
	case size > allowed/memoryShare:
		return fmt.Errorf("--write-buffer is %d MiB, which is over a quarter of the %d MiB of memory that this process may use: "+
			"choose a smaller one, or raise the limit (GOMEMLIMIT, the container's or the machine's)", size>>20, allowed>>20)
	}
	return nil
}

// Shares is memory.Share for a buffer that has passed Check. The cache shrinks if the heap would get under half.
func Shares(size, allowed int64) memory.Shares {
	s := memory.Share(allowed)
	if size != 0 {
		s.Tables = size
		s.Cache = min(s.Cache, allowed/2-size*3/2-allowed/16)
	}
	return s
}

package metadata

import (
	"bytes"
	"errors"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/internal/raftfiles"
)

// bbolt unmaps its file before it maps it again, and is of no use if that fails.
func TestRaftLogIsReopenedAfterAFailedRemapping(t *testing.T) {
	simulate(t, func(t *testing.T, c *cluster) {
		n1 := c.grow(8, 1)[0]
		testenv.BreakMapping(t, n1.store.home.files.Load().Path())
		run := n1.store.raft()
		if err := run.disk.StoreLog(&raft.Log{Index: run.LastIndex() + 1, Data: bytes.Repeat([]byte("1"), 2*raftfiles.Room)}); !errors.Is(err, syscall.EACCES) {
			t.Errorf("the entry that needs a larger mapping: %v", err)
		}
		c.eventually("another run of raft", func() bool { return n1.store.raft() != run })
		c.join("n2", n1).settled(2, 1)
	})
}

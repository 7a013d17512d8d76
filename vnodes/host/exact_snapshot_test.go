package host

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// chunkCounter is a Stream that counts the chunks written to it, and their records.
type chunkCounter struct {
	Stream
	chunks, records int
}

func (c *chunkCounter) WriteFrame(h *wire.Header, body []byte) error {
	if h.Flags&wire.FlagLast != 0 {
		return nil
	}
	writes, err := storage.ParseWrites(body)
	c.chunks, c.records = c.chunks+1, c.records+len(writes)
	return err
}

func (*chunkCounter) Flush() error                { return nil }
func (*chunkCounter) SetDeadline(time.Time) error { return nil }

// A snapshot keeps its stream alive while it skips records that the follower has.
func TestSnapshotIsNotSilent(t *testing.T) {
	w := newWorld(t, 1, 1, func(n *simNode) { n.tune = func(c *Config) { c.ChunkBytes = 1 } })
	n, p := w.node(1), partitionOf("a")
	n.fill(p, 200) // of over 10 bytes each
	m := n.m.Load()
	v := m.services[wire.ServiceID("kv")].vnodes[p].Load()
	after := v.store.MaxTime()
	n.mustPut("a", "new")
	var st chunkCounter
	err := (&group{groups: m.groups, v: v}).sendRecords(&st, &wire.Frame{}, after, nil)
	if err != nil || st.records != 1 || st.chunks < 200*10/quietChunks/2 {
		t.Errorf("%d records in %d chunks, %v", st.records, st.chunks, err)
	}
}

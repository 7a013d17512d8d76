package resize

import (
	"strconv"
	"testing"

	"github.com/ringcore/ringcore/internal/services/statebucket"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// holding is a store with one record under every key.
type holding struct {
	storage.Store
	record vnodes.Record
}

func (h holding) Latest([]byte) (vnodes.Record, bool, error) { return h.record, true, nil }

// A tail has only a key's last record, so the deletion between two buckets' states does not reach the first one's child.
func TestStateThatPassesToAnotherBucketLeavesItsChild(t *testing.T) {
	var key []byte
	together := func(q int) bool {
		return ring.Locate(small.Position("a", key), q) == ring.Locate(small.Position("", key), q)
	}
	for i := 0; key == nil || !together(8) || together(64); i++ {
		key = []byte(strconv.Itoa(i))
	}
	state := func(bucket string, at uint64) vnodes.Record {
		return vnodes.Record{Stamp: statebucket.MarkFor(small, bucket, key).Into(vnodes.Stamp{Time: at}), Value: []byte("x")}
	}
	c := newChildren(new(env.Env), *ruleOf(t, plain{}, small.Locate("", key)))
	first, _, err := c.Place(key, state("a", 1))
	if err != nil {
		t.Fatal(err)
	}
	c.add(key, state("a", 1))
	c.stores[first] = holding{record: state("a", 1)}
	c.add(key, state("", 2))
	if got := c.chunk[first]; c.failed != nil || len(got) != 2 || !got[1].Record.Deleted() {
		t.Errorf("the first bucket's child gets %+v, %v", got, c.failed)
	}
}

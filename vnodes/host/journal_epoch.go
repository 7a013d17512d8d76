package host

import (
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// epochKey's value, u64, is the newest epoch that this node has acted on.
const epochKey = "epoch"

// Epoch is the epoch that was last set, 0 if none.
func (j *Journal) Epoch() ring.Epoch { return ring.Epoch(j.Uint64(epochKey)) }

// SetEpoch returns when the epoch is durably at least e.
func (j *Journal) SetEpoch(e ring.Epoch) error { return <-j.Apply(epochChange(e)) }

// SetEpochAndMark is SetEpoch and MarkFile in one.
func (j *Journal) SetEpochAndMark(e ring.Epoch, name string) error {
	return <-j.Apply(epochChange(e), storage.Change{Key: filePrefix + name, Value: []byte{}})
}

func epochChange(e ring.Epoch) storage.Change {
	return storage.Raise(epochKey, uint64(e))
}

package pressure

import "sync/atomic"

// Segments is how far the commit log is behind in making its next segment. The log embeds it under an unexported name,
// because it must export no further names.
type Segments struct{ supply Supply }

// Supply is a type of its own so that its fields are not promoted to the log.
type Supply struct {
	Late  atomic.Bool // the segment is slow to come, so flushes leave the disk to it
	Short atomic.Bool // an append may have to wait for it
}

func (s *Segments) heldSupply() *Supply { return &s.supply }

// SupplyOf returns the supply of a wal.Log.
func SupplyOf(log interface{ heldSupply() *Supply }) *Supply { return log.heldSupply() }

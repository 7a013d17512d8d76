package restore

import (
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/maps"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/messages"
)

// Pass is a step of a restore. A backup's records come in no particular order.
type Pass uint8

// The passes, in their order.
const (
	PassRecords Pass = iota // the service's own
	PassMaps                // once the headers of the partition's maps are known
	PassCalls               // once all partitions have their records: a call may run at once
	PassNever
)

// Stage divides PassCalls, so that a restored call does not pass an earlier message of the same keys. Each stage ends in
// all partitions before the next begins, and the messages of a stage are restored in the order of their keys.
type Stage uint8

// The stages, in their order.
const (
	StageTaken  Stage = iota // messages that wait at their target
	StageUnsent              // those in outboxes
	StageOthers              // timers and tasks, which may send more
)

// StageOf returns the stage of a record of PassCalls, and StageOthers for any other.
func StageOf(key, value []byte) Stage {
	if hidden.InOutbox(key) {
		return StageUnsent
	}
	if c, err := calls.Parse(key, value); err == nil && messages.Waits(&c) {
		return StageTaken
	}
	return StageOthers
}

// Sieve says in which pass the records of one partition of a backup are restored. The zero value is ready.
type Sieve struct {
	entries maps.Sieve
}

// Pass returns the pass of a record. That of a map's entry is final once all records have been seen.
func (s *Sieve) Pass(key, value []byte) Pass {
	if !hidden.Is(key) {
		return PassRecords
	}
	c, err := calls.Parse(key, value)
	if c.IsMark() { // before any call that could remove it
		return PassMaps
	}
	if err == nil && c.Kind != calls.Chore {
		return PassCalls
	}
	isEntry := s.entries.Sift(key, value)
	if isEntry {
		return PassMaps
	}
	return PassNever
}

package undo

import (
	"maps"
	"sync"
	"sync/atomic"
)

// Budget bounds the memory of several logs. When it is exceeded, the snapshot that keeps most is given up, in whichever
// log that is. So a long query of a busy partition cannot have the short ones of other partitions fail.
type Budget struct {
	Limit    int64
	Exceeded error // what the reads of a snapshot return that was given up for it

	used atomic.Int64

	mu      sync.Mutex        // is taken before that of a Log
	holders map[*Log]struct{} // the logs that may keep versions
	sweepAt int               // with so many holders, those that keep nothing are forgotten
}

// enforce is called after a log has grown. It invalidates snapshots until all logs together are within the limit.
func (b *Budget) enforce(grown *Log) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.remember(grown)
	for b.used.Load() > b.Limit {
		largest := b.largest()
		if largest == nil { // the log that has just grown is about to call enforce
			return
		}
		largest.giveWay()
	}
}

// remember adds a holder. Since nobody says when a log is no longer used, it now and then forgets the empty ones.
func (b *Budget) remember(l *Log) {
	if b.holders == nil {
		b.holders = make(map[*Log]struct{})
	}
	if len(b.holders) >= b.sweepAt {
		maps.DeleteFunc(b.holders, func(l *Log, _ struct{}) bool { return l.size.Load() == 0 })
		b.sweepAt = 2*len(b.holders) + 8
	}
	b.holders[l] = struct{}{}
}

// largest returns the holder that keeps most; nil if none keeps anything.
func (b *Budget) largest() (largest *Log) {
	most := int64(0)
	for l := range b.holders {
		if size := l.size.Load(); size > most {
			largest, most = l, size
		}
	}
	return largest
}

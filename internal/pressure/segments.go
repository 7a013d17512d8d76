package pressure

import "sync/atomic"

// Segments is embedded, under an unexported name, by the commit log, which must export no further names.
type Segments struct{ short atomic.Bool }

func (s *Segments) shortFlag() *atomic.Bool { return &s.short }

// ShortOfSegments is set while an append to a wal.Log may have to wait until its next segment is made.
func ShortOfSegments(log interface{ shortFlag() *atomic.Bool }) *atomic.Bool { return log.shortFlag() }

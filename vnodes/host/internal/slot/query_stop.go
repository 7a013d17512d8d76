package slot

import (
	"cmp"
	"sync/atomic"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
)

// readStop ends the work of a query that nobody waits for. Go cannot stop its handler, but a handler that is busy is
// usually reading, and ends when its reads fail. A nil readStop never stops any.
//
// It is asked after each read, because the query's snapshot may be released as soon as it is set.
type readStop struct {
	why atomic.Pointer[wire.Error]
}

func (s *readStop) err() error {
	if s == nil {
		return nil
	}
	if why := s.why.Load(); why != nil {
		return why
	}
	return nil
}

// scan runs a scan until it ends or is stopped.
func (s *readStop) scan(records func(visit) error, fn visit) error {
	err := records(func(key []byte, r vnodes.Record) bool { return s.err() == nil && fn(key, r) })
	return cmp.Or(s.err(), err)
}

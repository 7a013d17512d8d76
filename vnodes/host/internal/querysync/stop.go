package querysync

import (
	"cmp"
	"sync/atomic"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
)

// Stop ends the work of a query that nobody waits for. Go cannot stop its handler, but a handler that is busy is
// usually reading, and ends when its reads fail. A nil Stop never stops any.
//
// A reader checks it after each read and not before, because the query's snapshot may be released as soon as it is set.
type Stop struct {
	why atomic.Pointer[wire.Error]
}

// Set makes all further reads fail with why.
func (s *Stop) Set(why *wire.Error) { s.why.Store(why) }

// Err returns the error of Set; nil before that.
func (s *Stop) Err() error {
	if s == nil {
		return nil
	}
	if why := s.why.Load(); why != nil {
		return why
	}
	return nil
}

type visit = func(key []byte, r vnodes.Record) bool

// Scan runs a scan until it ends or is stopped.
func (s *Stop) Scan(records func(visit) error, fn visit) error {
	if s == nil {
		return records(fn)
	}
	err := records(func(key []byte, r vnodes.Record) bool { return s.Err() == nil && fn(key, r) })
	return cmp.Or(s.Err(), err)
}

package scan

import (
	"cmp"
	"context"
	"time"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
)

const (
	stretchBytes = 128 << 10            // the default of Scan.Stretch
	maxWork      = 2 * time.Millisecond // a longer stretch of a scan that Blocks has waited for its receiver
	maxSilence   = time.Second          // after which a scan calls KeepAlive
)

// RecordBytes is about what handling a record costs, in bytes besides its key and value.
const RecordBytes = 64

// WorkPerRest is how many times as long either end of a transfer works as it rests, while requests arrive.
const WorkPerRest = 2

// Visit takes a record, and reports whether the reading goes on. Key and value are valid during the call.
type Visit = func(key []byte, r vnodes.Record) bool

// Records is a store, or a part of one.
type Records interface {
	Ascend(from []byte, fn Visit) error
}

// Scan is one pass over records, in key order. Pacer and Take are required.
type Scan struct {
	Pacer   *env.Pacer
	From    []byte // the first key
	Stretch int    // bytes that are read between two rests

	// Keep selects the records for Take; all if it is nil.
	Keep func(key []byte, r *vnodes.Record) bool
	Take Visit
	// KeepAlive must send something, or the receiver would take a scan that selects little for a stalled one. It
	// gets a record that Keep has rejected, and may block.
	KeepAlive Visit

	// Blocks says that Take may wait at any record. The scan then holds the pacer's lock only to rest. Otherwise it
	// reads under that lock, and Take must call BeforeSend before it waits.
	Blocks bool

	began  time.Time     // of the present stretch; zero between two
	read   int           // bytes in the present stretch
	sent   time.Time     // when the receiver last got something
	silent bool          // at the end of a stretch, that was over maxSilence ago
	record vnodes.Record // what Keep points to, so that no record escapes to the heap
}

// Run reads the records until Take or KeepAlive reports false. It fails if ctx ends.
func (s *Scan) Run(ctx context.Context, records Records) error {
	s.Stretch = cmp.Or(s.Stretch, stretchBytes)
	s.sent = time.Now()
	err := records.Ascend(s.From, func(key []byte, r vnodes.Record) bool { return s.visit(ctx, key, r) })
	if !s.Blocks {
		s.rest(ctx) // releases the lock
	}
	return cmp.Or(err, ctx.Err())
}

// BeforeSend ends the scan's time slice, because Take is about to send what it has gathered.
func (s *Scan) BeforeSend(ctx context.Context) {
	s.rest(ctx)
	s.sent = time.Now()
	s.silent = false
}

func (s *Scan) visit(ctx context.Context, key []byte, r vnodes.Record) bool {
	if s.read >= s.Stretch {
		s.rest(ctx)
		s.silent = time.Since(s.sent) >= maxSilence
	}
	if s.began.IsZero() {
		ok := s.beginStretch(ctx)
		if !ok {
			return false
		}
	}
	s.read += len(key) + len(r.Value) + RecordBytes
	s.record = r
	switch {
	case s.Keep == nil || s.Keep(key, &s.record):
		return s.Take(key, r)
	case s.silent && s.KeepAlive != nil:
		s.BeforeSend(ctx)
		return s.KeepAlive(key, r)
	}
	return true
}

// beginStretch reports false if ctx has ended.
func (s *Scan) beginStretch(ctx context.Context) (ok bool) {
	if ctx.Err() != nil {
		return false
	}
	if s.Blocks {
		s.began = time.Now()
		return true
	}
	s.began, ok = s.Pacer.Begin(ctx)
	return ok
}

// rest ends the present stretch, if there is one.
func (s *Scan) rest(ctx context.Context) {
	if s.began.IsZero() {
		return
	}
	work := time.Since(s.began)
	s.began = time.Time{}
	s.read = 0
	if s.Blocks {
		work = min(work, maxWork)
		_, ok := s.Pacer.Begin(ctx)
		if !ok {
			return
		}
	}
	s.Pacer.End(ctx, work/WorkPerRest)
}

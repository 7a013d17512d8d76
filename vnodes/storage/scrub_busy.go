package storage

import (
	"bytes"
	"cmp"

	"github.com/ringcore/ringcore/vnodes/internal/background"
	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
)

// scrubInSteps verifies the records of a file that changes faster than the scrub may read it, and the pages that lead
// to them. Each step is a short read transaction, so flushes go on and do not look like damage.
func (s *diskStore) scrubInSteps(pace *scrubLimiter) (err error) {
	for from := []byte{}; from != nil && err == nil; {
		size := 0
		cost := background.Measure(func() { from, size, err = s.scrubStep(from) })
		s.disk.budget().Spend(s.disk.ctx, cost)
		err = cmp.Or(err, pace.wait(size))
	}
	return err
}

// scrubStep verifies some records, and returns the key of the next one; nil after the last.
func (s *diskStore) scrubStep(from []byte) (next []byte, size int, err error) {
	var damage error
	err = s.view(func(r *bolt.Reader) error {
		return r.Walk(from, func(key, stored []byte) bool {
			_, damage = record.Parse(key, stored)
			if int64(size) >= s.disk.tuning.SmallBytes() {
				next = bytes.Clone(key)
				return false
			}
			size += len(key) + len(stored)
			s.disk.scrubs.records.Add(1)
			return damage == nil
		})
	})
	return next, size, cmp.Or(err, damage)
}

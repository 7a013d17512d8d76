package storage

import (
	"errors"
	"time"

	"github.com/ringcore/ringcore/internal/system"
	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
)

// Limits of one transaction, which holds every page that it touches in memory. Its commit writes them all
// at once, and the log's syncs wait behind that. So a flush that can take its time makes short ones.
const (
	updateRecords, updateBytes = 8192, 32 << 20
	gentleShare                = 64
)

// update writes the records in place, in several transactions. Only the last advances the covered
// log position, so after a crash all records are replayed, which is idempotent.
func (s *diskStore) update(w *flushJob) error {
	s.installMu.Lock()
	defer s.installMu.Unlock()
	return s.file.use(s, func(f *bolt.File) error {
		state := s.state // only flushes change it
		for rest := w.order; len(rest) > 0; {
			next, began, hurried := state, time.Now(), s.hurried()
			part := w.nextTransaction(rest, hurried)
			rest = rest[len(part):]
			if len(rest) == 0 {
				next.maxTime, next.covered = w.state.maxTime, w.state.covered
			}
			if err := w.commit(f, part, hurried, &next); err != nil {
				s.installPartial(w, &state)
				return err
			}
			if state = next; len(rest) > 0 && !s.hurried() {
				system.Sleep(s.disk.ctx, min(time.Since(began), longestRest))
			}
		}
		use := s.use // only flushes change it
		use.size = fileSize(s.path())
		s.install(w, &state, use)
		return nil
	})
}

// longestRest bounds the pause after a transaction, during which nobody can hurry the flush.
const longestRest = 20 * time.Millisecond

// nextTransaction returns the first of the key numbers: as many as one transaction takes.
func (w *flushJob) nextTransaction(numbers []uint32, hurried bool) []uint32 {
	records, size := updateRecords, updateBytes
	if !hurried {
		records, size = records/gentleShare, size/gentleShare
	}
	n := 0
	for ; n < min(len(numbers), records) && size > 0; n++ {
		size -= len(w.t.Newest(numbers[n]).Stored)
	}
	return numbers[:n]
}

// commit runs put in a transaction.
func (w *flushJob) commit(f *bolt.File, numbers []uint32, hurried bool, state *fileState) error {
	keys := make([][]byte, len(numbers))
	for i, number := range numbers {
		keys[i] = w.t.Key(number)
	}
	return f.UpdateRecords(keys, hurried, func(tx *bolt.Tx) error { return w.put(tx, numbers, state) })
}

// put writes some records and updates state and the hash tree.
func (w *flushJob) put(tx *bolt.Tx, numbers []uint32, state *fileState) error {
	var tree Tree
	if err := readTree(tx, &tree); err != nil {
		return err
	}
	count := tally{&state.digest, &tree}
	var y yielder
	for _, number := range numbers {
		v := w.t.Newest(number)
		old, err := tx.Swap(v.Key, v.Stored)
		if err != nil {
			return err
		}
		if old != nil {
			d, err := verifiedDigest(v.Key, old)
			if err != nil {
				return err
			}
			count.remove(v.Key, d)
		}
		count.add(v.Key, digestOf(v.Key, v.Stored))
		y.yield(len(v.Stored))
	}
	return errors.Join(tx.SetValue(bolt.Meta, bolt.StateKey, state.encode()), tx.SetValue(bolt.Meta, bolt.TreeKey, tree.Append(nil)))
}

// installPartial publishes the state after an incomplete update. The memtable's delta was
// relative to the old file and is discarded. The caller holds installMu.
func (s *diskStore) installPartial(w *flushJob, state *fileState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.state.digest != state.digest {
		s.state = *state
		s.generation++
		w.t.uncount()
	}
}

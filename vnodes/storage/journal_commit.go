package storage

import (
	"bytes"
	"fmt"
	"slices"

	"go.etcd.io/bbolt"

	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// Set returns when key durably has value.
func (j *Journal) Set(key string, value []byte) error {
	return <-j.Apply(Change{Key: key, Value: value})
}

// Apply changes several keys, which become durable together, and not before what was
// changed by earlier calls. What it returns tells when, and how it went.
func (j *Journal) Apply(changes ...Change) <-chan error {
	done := make(chan error, 1)
	changes[len(changes)-1].done = done // one transaction takes all that waits
	j.mu.Lock()
	if j.closed {
		j.mu.Unlock()
		done <- ErrClosed
		return done
	}
	j.queue = append(j.queue, changes...)
	if !j.running {
		j.running = true
		j.wg.Go(j.commitAll)
	}
	j.mu.Unlock()
	return done
}

// commitAll is the committer: what arrives during one transaction is the next one.
func (j *Journal) commitAll() {
	for {
		j.mu.Lock()
		changes, err := j.queue, j.failed
		if j.queue = nil; len(changes) == 0 {
			j.running = false
			j.mu.Unlock()
			return
		}
		j.resolveRaises(changes)
		j.mu.Unlock()
		if err == nil {
			if err = j.commit(changes); err != nil {
				err = fmt.Errorf("write journal: %w", err)
			}
		}
		j.publish(changes, err)
		for _, c := range changes {
			if c.done != nil {
				c.done <- err
			}
		}
	}
}

// resolveRaises gives each Raise the greatest value of its key so far. The caller holds mu.
func (j *Journal) resolveRaises(changes []Change) {
	highest := make(map[string][]byte)
	for i := range changes {
		if c := &changes[i]; c.raise {
			c.Value = slices.MaxFunc([][]byte{c.Value, highest[c.Key], j.values[c.Key]}, bytes.Compare)
			highest[c.Key] = c.Value
		}
	}
}

// commit writes changes, in their order, in one transaction.
func (j *Journal) commit(changes []Change) error {
	if j.file == nil {
		return nil
	}
	return j.file.update(func(tx *bbolt.Tx) error {
		b, err := fileBucket(tx, journalBucket)
		if err != nil {
			return err
		}
		for _, c := range changes {
			if c.Value == nil {
				err = b.Delete([]byte(c.Key))
			} else {
				err = b.Put([]byte(c.Key), addChecksum(c.Key, c.Value))
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// publish makes changes visible, or writes down why they came to nothing.
func (j *Journal) publish(changes []Change, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if err != nil {
		if j.failed == nil && !vfs.IsRetryable(err) {
			j.failed = err
			close(j.broken)
		}
		return
	}
	for _, c := range changes {
		if c.Value == nil {
			delete(j.values, c.Key)
		} else {
			j.values[c.Key] = c.Value
		}
	}
}

package storage

import (
	"errors"
	"fmt"
	"io/fs"
)

// Replace gives st the name of old, and drops that. After a crash the name has one of the two, with all that was
// durable in it. Both are open stores of one Storage, and nobody appends to old.
//
// After an error both are still open, and old may have failed.
func Replace(old, st Store) error {
	switch old := old.(type) {
	case *diskStore:
		if s, ok := st.(*diskStore); ok && s.disk == old.disk {
			return old.nameError("replace", old.disk.replace(old, s))
		}
	case *memStore:
		if s, ok := st.(*memStore); ok && s.storage == old.storage {
			return old.storage.replace(old, s)
		}
	}
	return fmt.Errorf("replace a store by one of another storage: %w", fs.ErrInvalid)
}

func (d *Disk) replace(old, s *diskStore) error {
	if err := errors.Join(old.Sync(), s.usable()); err != nil {
		return err
	}
	old.lockFlush()
	defer old.flushMu.Unlock()
	if err := old.file.pin(old); err != nil { // reopened by name, it would be the file of s
		return err
	}
	return d.reclaimer.Delete(old.path(), func() error {
		if err := d.move(s, old.name); err != nil {
			// Either file may have the name now. Not wrapping err makes the failure permanent.
			return old.fail(fmt.Errorf("put the new file in place: %v", err)) //nolint:errorlint // must not be wrapped
		}
		_ = old.markClosed()    // Sync has found it open
		_ = old.file.close(old) // it is deleted
		d.removeSchedule(old.ID())
		d.freed(old.freeMemtables())
		return nil
	})
}

func (m *memoryStorage) replace(old, s *memStore) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if s.closed.Load() || old.closed.Swap(true) {
		return ErrClosed
	}
	m.removeLocked(s.file)
	delete(m.open, old.file)
	for name, f := range m.files {
		if f == old.file {
			m.files[name] = s.file
		}
	}
	return nil
}

package storage

// Freeze stops all flushes and log writes until thaw is called, so that a copy of the
// directory shows what a crash would leave. It is for crash tests.
func (d *Disk) Freeze() (thaw func()) {
	stores := d.allStores()
	for _, s := range stores {
		s.flushMu.Lock()
	}
	thawLog := d.log.Freeze()
	return func() {
		thawLog()
		for _, s := range stores {
			s.flushMu.Unlock()
		}
	}
}

// Freeze is Disk.Freeze for the journal.
func (j *Journal) Freeze() (thaw func()) {
	if j.file == nil {
		return func() {}
	}
	return j.file.Freeze()
}

package sim

import (
	"time"

	"github.com/ringcore/ringcore/internal/platform/tuning"
)

// Capacity is what a disk can do in a second. Zero is no limit.
type Capacity struct {
	Operations int
	Bytes      int64
}

const (
	pageBytes      = 4 << 10
	operationBytes = 256 << 10 // a longer write counts as several operations, as on a cloud volume
	// sliceTime is the most work that one flush, or the page cache, has in the device's queue. Commits wait behind it.
	sliceTime = 10 * time.Millisecond
)

// timeFor is how long the disk is busy with some work.
func (c Capacity) timeFor(operations int, bytes int64) (took time.Duration) {
	if c.Operations > 0 {
		took = time.Second * time.Duration(operations) / time.Duration(c.Operations)
	}
	if c.Bytes > 0 {
		took = max(took, time.Duration(float64(time.Second)*float64(bytes)/float64(c.Bytes)))
	}
	return took
}

// timeToWrite is timeFor one sequential write.
func (c Capacity) timeToWrite(bytes int) time.Duration {
	return c.timeFor((bytes+operationBytes-1)/operationBytes, int64(bytes))
}

// device is the queue of a disk with a capacity. world.mu guards it.
type device struct {
	busyUntil time.Time
	dirty     time.Duration // work in the page cache, which is done between other work and while the device is idle
}

// enqueue adds work and a slice of the page cache's write-back, and returns how long it takes until they are done.
func (d *device) enqueue(work time.Duration) time.Duration {
	d.useIdleTime()
	writeBack := min(d.dirty, sliceTime)
	d.dirty -= writeBack
	d.busyUntil = d.busyUntil.Add(work + writeBack)
	return time.Until(d.busyUntil)
}

func (d *device) useIdleTime() {
	if idle := time.Since(d.busyUntil); idle > 0 {
		d.dirty -= min(d.dirty, idle)
		d.busyUntil = time.Now()
	}
}

// cacheWrite notes a write that does not wait for the device.
func (m *Machine) cacheWrite(bytes int) {
	m.world.mu.Lock()
	defer m.world.mu.Unlock()
	m.device.useIdleTime()
	m.device.dirty += m.disk.Capacity.timeToWrite(bytes)
}

// AwaitDevice takes the time for so many scattered pages, and for the writes that the page cache has now. The storage
// calls it in each flush.
func (d *files) AwaitDevice(pages int) {
	m := d.machine
	m.world.mu.Lock()
	m.device.useIdleTime()
	capacity := m.disk.Capacity
	work := capacity.timeFor(pages, int64(pages)*pageBytes) + m.device.dirty
	m.device.dirty = 0
	m.world.mu.Unlock()
	for ; work > 0 && !d.isFrozen() && m.Disk().Capacity == capacity; work -= sliceTime {
		m.world.mu.Lock()
		took := m.device.enqueue(min(work, sliceTime))
		m.world.mu.Unlock()
		time.Sleep(took)
	}
}

// SetMemtableBytes gives the storage that the process opens memtables of that size, so that little data fills them.
func (p *Process) SetMemtableBytes(n int64) { p.files.memtableBytes = n }

// MemtableBytes tells package storage how large its memtables may grow on this machine.
func (d *files) MemtableBytes() int64 { return d.memtableBytes }

// SetTuning gives the storage that the process opens other thresholds, so that little data makes its files large.
func (p *Process) SetTuning(t tuning.Storage) { p.files.tuning = t }

var _ tuning.Source = (*files)(nil)

// Tuning tells package storage its thresholds on this machine.
func (d *files) Tuning() tuning.Storage { return d.tuning }

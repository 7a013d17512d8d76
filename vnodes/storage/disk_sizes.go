package storage

import (
	"path/filepath"
)

// chooseSizes applies Options.WriteBuffer, and fits the sizes to the disk.
func (d *Disk) chooseSizes() {
	o := &d.opts
	usual := o.MemtableBytes
	d.usualLogBytes = o.LogBytes
	growth := func() float64 { return max(float64(o.MemtableBytes)/float64(usual), 1) }
	if o.WriteBuffer != 0 {
		o.MemtableBytes = o.WriteBuffer
		o.LogBytes = int64(float64(o.LogBytes) * growth())
	}
	o.fitDisk(d.dir)
	o.fitDisk(filepath.Join(d.dir, logDir)) // it may be a link to a smaller volume
	d.ageFactor = growth()
	if o.MemtableBytes < o.WriteBuffer {
		d.logger.Warn("the write buffer is cut to 1/64 of the disk: lower --write-buffer, or use a larger volume",
			"asked", o.WriteBuffer, "used", o.MemtableBytes)
	}
}

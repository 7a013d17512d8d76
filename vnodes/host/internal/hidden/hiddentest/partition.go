package hiddentest

import (
	"bytes"
	"time"

	"github.com/tidwall/btree"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// Partition is records and a clock. It counts the records that are scanned and written.
type Partition struct {
	bridge.Host[vnodes.Record]
	bridge.Writer[vnodes.Record]
	Records          btree.Map[string, vnodes.Record]
	Clock            time.Time
	Scanned, Written int
	AfterRead        func() // runs once, after the next record is read
}

// New returns an empty partition.
func New() *Partition { return &Partition{Clock: time.Unix(1e9, 0)} }

// Tx returns the Tx of a command, which shows hidden records.
func (h *Partition) Tx() *vnodes.Tx {
	tx := new(bridge.Tx[vnodes.Record])
	*tx.Call() = bridge.Call[vnodes.Record]{Host: h, Writer: h}
	return (*vnodes.Tx)(tx)
}

// Now implements bridge.Host.
func (h *Partition) Now() time.Time { return h.Clock }

// Passed implements bridge.Host.
func (h *Partition) Passed(at time.Time) bool { return !h.Clock.Before(at) }

// Capability implements bridge.Host.
func (h *Partition) Capability(string) int { return 2 }

// Record implements bridge.Host.
func (h *Partition) Record(key []byte) (vnodes.Record, bool, error) {
	r, ok := h.Records.Get(string(key))
	if fn := h.AfterRead; fn != nil {
		h.AfterRead = nil
		fn()
	}
	return r, ok, nil
}

// Peek implements calls.Host.
func (h *Partition) Peek(key []byte) (vnodes.Record, bool, error) { return h.Record(key) }

// Write implements bridge.Writer.
func (h *Partition) Write(key []byte, r vnodes.Record) error {
	h.Records.Set(string(key), r)
	h.Written++
	return nil
}

// Ascend implements bridge.Host.
func (h *Partition) Ascend(from []byte, fn func([]byte, vnodes.Record) bool) error {
	return h.Scan(nil, from, false, fn)
}

// Scan is a maps.Records.
func (h *Partition) Scan(prefix, from []byte, descending bool, fn func([]byte, vnodes.Record) bool) error {
	visit := func(key string, r vnodes.Record) bool {
		h.Scanned++
		if descending && key == string(from) {
			return true
		}
		return bytes.HasPrefix([]byte(key), prefix) && fn([]byte(key), r)
	}
	if descending {
		h.Records.Descend(string(from), visit)
	} else {
		h.Records.Ascend(string(from), visit)
	}
	return nil
}

// ScanPrefix implements calls.Host.
func (h *Partition) ScanPrefix(prefix, from []byte, fn func([]byte, vnodes.Record) bool) error {
	return h.Scan(prefix, from, false, fn)
}

// ScanLane implements calls.Host.
func (h *Partition) ScanLane(l hidden.Lane, from []byte, fn func([]byte, vnodes.Record) bool) error {
	return h.ScanPrefix([]byte(l), from, fn)
}

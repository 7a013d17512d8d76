package codec

import (
	"encoding/binary"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// decoder reads fields in turn. After a failure nothing is left, and all fields are zero.
type decoder struct {
	rest   []byte
	failed bool
}

// require fails d unless ok.
func (d *decoder) require(ok bool) bool {
	if !ok {
		*d = decoder{failed: true}
	}
	return ok
}

func (d *decoder) uvarint() uint64 {
	v, n := binary.Uvarint(d.rest)
	if !d.require(n > 0) {
		return 0
	}
	d.rest = d.rest[n:]
	return v
}

// count reads a number of items, each of which takes at least a byte.
func (d *decoder) count() int {
	if n := d.uvarint(); d.require(n <= uint64(len(d.rest))) {
		return int(n)
	}
	return 0
}

// take reads n bytes.
func (d *decoder) take(n uint64) (b []byte) {
	if d.require(n <= uint64(len(d.rest))) {
		b, d.rest = d.rest[:n:n], d.rest[n:]
	}
	return b
}

func (d *decoder) bytes() []byte { return d.take(d.uvarint()) }

// fixed reads a big-endian number of size bytes.
func (d *decoder) fixed(size uint64) (n uint64) {
	for _, b := range d.take(size) {
		n = n<<8 | uint64(b)
	}
	return n
}

func (d *decoder) flag() bool {
	v := d.uvarint()
	return d.require(v <= 1) && v == 1
}

func (d *decoder) stamp() wire.Stamp {
	s, _ := wire.ParseStamp(d.take(wire.StampSize))
	return s
}

func appendFlag(dst []byte, set bool) []byte {
	if set {
		return append(dst, 1)
	}
	return append(dst, 0)
}

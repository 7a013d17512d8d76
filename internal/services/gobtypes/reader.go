package gobtypes

// reader reads gob's encoding, as its documentation describes it. After a failure it reads zeros.
type reader struct {
	rest   []byte
	failed bool
}

func (r *reader) take(n uint64) []byte {
	if n > uint64(len(r.rest)) {
		r.rest = nil
		r.failed = true
		return nil
	}
	taken := r.rest[:n]
	r.rest = r.rest[n:]
	return taken
}

// uint reads one byte below 128, or a negated count and that many bytes.
func (r *reader) uint() (n uint64) {
	digits := r.take(1)
	if len(digits) == 1 && digits[0] >= 128 {
		digits = r.take(uint64(-digits[0]))
	}
	for _, b := range digits {
		n = n<<8 | uint64(b)
	}
	return n
}

// int reads a number whose lowest bit says whether the others are complemented.
func (r *reader) int() int64 {
	n := r.uint()
	if n&1 != 0 {
		return ^int64(n >> 1)
	}
	return int64(n >> 1)
}

func (r *reader) bytes() []byte { return r.take(r.uint()) }

// eachField reads a struct. It calls read with the number of each field, from 1, which must read the value.
func (r *reader) eachField(read func(number uint64)) {
	number := uint64(0)
	for step := r.uint(); step != 0; step = r.uint() {
		number += step
		read(number)
	}
}

// The fields of gob's wireType, of which a definition has one.
const (
	arrayType = 1 + iota
	sliceType
	structType
	mapType
)

// definition reads a wireType to the end of r; nil if that is none.
func (r *reader) definition() *definition {
	var d *definition
	r.eachField(func(kind uint64) {
		d = new(definition)
		r.eachField(func(number uint64) {
			switch {
			case number == 1: // the type's own name and id
				r.field()
			case kind == structType:
				for n := r.uint(); n > 0 && !r.failed; n-- {
					d.fields = append(d.fields, r.field())
				}
			case kind == mapType && number == 2, kind == arrayType && number == 3: // the key; the length
				r.int()
			default:
				d.element = r.int()
			}
		})
	})
	if r.failed || len(r.rest) > 0 {
		return nil
	}
	return d
}

// field reads a name and a type's id.
func (r *reader) field() (f field) {
	r.eachField(func(number uint64) {
		if number == 1 {
			f.name = string(r.bytes())
		} else {
			f.id = r.int()
		}
	})
	return f
}

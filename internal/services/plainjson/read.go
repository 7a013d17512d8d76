package plainjson

import (
	"reflect"
	"strings"
)

// maxDepth is far below the depth at which encoding/json fails.
const maxDepth = 100

// Read decodes data into the zero value that target points to, and reports whether it has. Every member of data then
// has had a field. If it declines, the target is as before.
func Read(data []byte, target any) bool {
	pointer := reflect.ValueOf(target)
	if pointer.Kind() != reflect.Pointer || pointer.IsNil() {
		return false
	}
	p, v := planOf(pointer.Type()), pointer.Elem()
	if p == nil || !v.IsZero() {
		return false
	}
	r := reader{rest: data}
	r.value(p.elem, v, 0)
	if r.declined || len(r.rest) > 0 {
		v.SetZero()
		return false
	}
	return true
}

// reader consumes a text. Once it has declined, it has nothing left to read.
type reader struct {
	rest     []byte
	declined bool
	block    strings.Builder // see reserve
}

// require declines the text unless ok.
func (r *reader) require(ok bool) {
	if !ok {
		r.declined = true
		r.rest = nil
	}
}

// take consumes word if the text goes on with it, and reports whether it does.
func (r *reader) take(word string) bool {
	if len(r.rest) < len(word) || string(r.rest[:len(word)]) != word {
		return false
	}
	r.rest = r.rest[len(word):]
	return true
}

// takeByte is take for a word of one byte.
func (r *reader) takeByte(c byte) bool {
	if len(r.rest) == 0 || r.rest[0] != c {
		return false
	}
	r.rest = r.rest[1:]
	return true
}

// next moves to item i of a list or an object; false at its closing bracket.
func (r *reader) next(i int, closing byte) bool {
	if r.takeByte(closing) {
		return false
	}
	r.require(i == 0 || r.takeByte(',') || r.take(" ,")) // an answer may have a space there; see question.WithAnyCodec
	return !r.declined
}

// value reads into v, which is zero.
func (r *reader) value(p *plan, v reflect.Value, depth int) {
	r.require(depth <= maxDepth)
	if p.form != rawForm && r.take("null") {
		return
	}
	switch p.form {
	case boolForm:
		r.boolean(v)
	case numberForm:
		r.number(v)
	case stringForm:
		v.SetString(r.text())
	case bytesForm:
		v.SetBytes(r.base64())
	case timeForm:
		r.time(v)
	case rawForm:
		v.SetBytes(r.raw())
	case pointerForm:
		v.Set(reflect.New(v.Type().Elem()))
		r.value(p.elem, v.Elem(), depth)
	case listForm:
		r.list(p, v, depth+1)
	case mapForm:
		r.entries(p, v, depth+1)
	case structForm:
		r.members(p, v, depth+1)
	}
}

func (r *reader) list(p *plan, v reflect.Value, depth int) {
	r.require(r.takeByte('['))
	for i := 0; r.next(i, ']'); i++ {
		v.Grow(1) // as encoding/json does: the capacity decides whether a later append moves the items
		v.SetLen(i + 1)
		r.value(p.elem, v.Index(i), depth)
	}
	if v.IsNil() {
		v.Set(reflect.MakeSlice(v.Type(), 0, 0))
	}
}

func (r *reader) entries(p *plan, v reflect.Value, depth int) {
	r.require(r.takeByte('{'))
	v.Set(reflect.MakeMap(v.Type()))
	if r.takeByte('}') {
		return
	}
	key := reflect.New(v.Type().Key()).Elem()
	elem := reflect.New(v.Type().Elem()).Elem()
	for i := 0; r.next(i, '}'); i++ {
		key.SetString(r.text())
		r.require(r.takeByte(':'))
		elem.SetZero()
		r.value(p.elem, elem, depth)
		v.SetMapIndex(key, elem)
	}
}

// members reads a struct. Any member may be missing, and none comes twice or out of order.
func (r *reader) members(p *plan, v reflect.Value, depth int) {
	r.require(r.takeByte('{'))
	left := p.members
	for i := 0; r.next(i, '}'); i++ {
		for len(left) > 0 && !r.take(left[0].label) {
			left = left[1:]
		}
		r.require(len(left) > 0)
		if r.declined {
			return
		}
		r.value(left[0].plan, v.FieldByIndex(left[0].index), depth)
		left = left[1:]
	}
}

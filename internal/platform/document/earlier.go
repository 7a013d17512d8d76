package document

import (
	"bytes"
	"iter"
	"slices"
)

// Earlier yields what json.Marshal would have written in place of b, a value of s, when the type had fewer fields. Any
// field that is zero wherever it occurs may have been added since. There are exponentially many choices: those that leave
// out few fields come first. Each text is valid until the next.
func (s *Shape) Earlier(b []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		p := pruner{cursor: cursor{b: b}, set: map[*shapeField]bool{}}
		p.value(s)
		zero := slices.DeleteFunc(p.met, func(f *shapeField) bool { return p.set[f] })
		var text []byte
		for n := 1; n <= len(zero); n++ {
			more := choose(zero, n, nil, func(without []*shapeField) bool {
				p := pruner{cursor: cursor{b: b}, without: without, out: text[:0]}
				p.value(s)
				text = p.out
				return yield(text)
			})
			if !more {
				return
			}
		}
	}
}

// choose calls fn with chosen and each n of from, until it returns false. The last come first, since most new fields
// are added at the end.
func choose(from []*shapeField, n int, chosen []*shapeField, fn func([]*shapeField) bool) bool {
	if n == 0 {
		return fn(chosen)
	}
	for i := len(from) - 1; i >= n-1; i-- {
		if !choose(from[:i], n-1, append(chosen, from[i]), fn) {
			return false
		}
	}
	return true
}

// pruner copies compact JSON without some fields.
type pruner struct {
	cursor
	without []*shapeField
	out     []byte

	met []*shapeField        // the fields that occur, in order; collected only if set is not nil
	set map[*shapeField]bool // whether each of those is other than zero somewhere
}

func (p *pruner) value(s *Shape) {
	next := p.peek()
	switch {
	case s.own || s.form == anyForm || s.form == scalarForm || next != '[' && next != '{':
		p.out = append(p.out, p.skip()...)
	case s.form == pointerForm:
		p.value(s.elem)
	default:
		p.out = append(p.out, p.token()...)
		start := len(p.out)
		for p.more() {
			p.item(s, next == '{', len(p.out) == start)
		}
		p.out = append(p.out, p.b[p.at-1])
	}
}

func (p *pruner) item(s *Shape, named, first bool) {
	var name []byte
	if named {
		name = p.token()
	}
	inner := s.elem
	if s.form == structForm {
		f := s.field(unquote(name))
		if slices.Contains(p.without, f) {
			p.skip()
			return
		}
		if f != nil {
			p.note(f)
			inner = f.shape
		}
	}
	if !first {
		p.out = append(p.out, ',')
	}
	if named {
		p.out = append(append(p.out, name...), ':')
	}
	if inner == nil { // the type writes its own JSON
		p.out = append(p.out, p.skip()...)
		return
	}
	p.value(inner)
}

// note records that the next value is that of f.
func (p *pruner) note(f *shapeField) {
	if p.set == nil {
		return
	}
	if _, met := p.set[f]; !met {
		p.met = append(p.met, f)
	}
	ahead := p.cursor
	p.set[f] = p.set[f] || !bytes.Equal(ahead.skip(), f.zero())
}

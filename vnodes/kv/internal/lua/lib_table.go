package lua

import glua "github.com/yuin/gopher-lua"

func (m *Machine) tableLibrary() *Table {
	members := []Member{
		{"concat", tableConcat},
		{"foreach", tableForEach},
		{"foreachi", tableForEachItem},
		{"getn", func(c Call) []Value { return Values(float64(c.Table(1).Len())) }},
		{"maxn", tableMaxN},
		{"insert", tableInsert},
		{"remove", tableRemove},
		{"setn", tableSetN},
		{"sort", tableSort},
	}
	return m.Library(len(members), members)
}

func tableConcat(c Call) []Value {
	separator := c.OptString(2, "")
	t := c.Table(1)
	out := c.NewBuffer()
	for i, last := c.OptInt(3, 1), c.OptInt(4, t.Len()); i <= last; i++ {
		s, ok := ToString(t.At(i))
		if !ok {
			c.Fail("invalid value (%s) at index %d in table for 'concat'", TypeName(t.At(i)), i)
		}
		out.Add(s)
		if i < last {
			out.Add(separator)
		}
	}
	return Values(out.String())
}

func tableForEach(c Call) []Value {
	t := c.Table(1)
	fn := c.function(2)
	for key, v := range c.Pairs(t) {
		if result := first(c.Call(fn, key, v)); result != nil {
			return Values(result)
		}
	}
	return nil
}

func tableForEachItem(c Call) []Value {
	t := c.Table(1)
	fn := c.function(2)
	for i := range t.Len() {
		if result := first(c.Call(fn, float64(i+1), t.At(i+1))); result != nil {
			return Values(result)
		}
	}
	return nil
}

func tableMaxN(c Call) []Value {
	highest := 0.0
	for key := range c.Pairs(c.Table(1)) {
		if n, ok := key.(float64); ok && n > highest {
			highest = n
		}
	}
	return Values(highest)
}

func tableInsert(c Call) []Value {
	t := c.Table(1)
	end := t.Len() + 1
	at := end
	v := c.Args[len(c.Args)-1]
	if len(c.Args) == 3 {
		at = c.Int(2)
	} else if len(c.Args) != 2 {
		c.Fail("wrong number of arguments to 'insert'")
	}
	for i := end; i > at; i-- {
		c.SetAt(t, i, t.At(i-1))
		if i == end && at > 0 && t.endsAt(end) {
			t.removeItem(end)
			t.insertItem(at, c.raw(v))
			return nil
		}
	}
	c.SetAt(t, at, v)
	return nil
}

func tableRemove(c Call) []Value {
	t := c.Table(1)
	last := t.Len()
	at := c.OptInt(2, last)
	if at < 1 || at > last {
		return nil
	}
	removed := t.At(at)
	if at < last && t.endsAt(last) {
		t.removeItem(at)
		return Values(removed)
	}
	for ; at < last; at++ {
		c.SetAt(t, at, t.At(at+1))
	}
	c.SetAt(t, last, nil)
	return Values(removed)
}

// endsAt reports whether n is the highest item of t, and in its array. Then items can be moved in one step.
func (t *Table) endsAt(n int) bool { return n <= len(t.array) && t.raw.Len() == n }

func (t *Table) removeItem(i int) {
	t.raw.Remove(i)
	copy(t.array[i-1:], t.array[i:])
	t.array[len(t.array)-1] = false
}

func (t *Table) insertItem(i int, v glua.LValue) {
	t.raw.Insert(i, v)
	copy(t.array[i:], t.array[i-1:])
	t.array[i-1] = v != glua.LNil
}

func tableSetN(c Call) []Value {
	c.Table(1)
	c.Fail("'setn' is obsolete")
	return nil
}

func tableSort(c Call) []Value {
	s := sorter{Call: c, t: c.Table(1)}
	if c.Arg(2) != nil {
		s.order = c.function(2)
	}
	s.sort(1, s.t.Len())
	return nil
}

// sorter is a quicksort around the median of three. It is not stable, so it must compare and swap in
// the same sequence as Lua 5.1 to leave equal items in the same order.
type sorter struct {
	Call
	t     *Table
	order *Function
}

func (s *sorter) before(a, b Value) bool {
	if s.order == nil {
		return s.less(a, b)
	}
	return True(first(s.Call.Call(s.order, a, b)))
}

func (s *sorter) swap(i, j int) {
	a, b := s.t.At(i), s.t.At(j)
	s.SetAt(s.t, i, b)
	s.SetAt(s.t, j, a)
}

// arrange swaps the items at i and j if the second belongs before the first.
func (s *sorter) arrange(i, j int) bool {
	wrong := s.before(s.t.At(j), s.t.At(i))
	if wrong {
		s.swap(i, j)
	}
	return wrong
}

func (s *sorter) sort(low, high int) {
	for low < high {
		s.arrange(low, high)
		if high-low == 1 {
			return
		}
		middle := low + (high-low)/2
		if !s.arrange(low, middle) {
			s.arrange(middle, high)
		}
		if high-low == 2 {
			return
		}
		if i := s.partition(low, middle, high); i-low < high-i { // recursion takes the smaller part
			s.sort(low, i-1)
			low = i + 1
		} else {
			s.sort(i+1, high)
			high = i - 1
		}
	}
}

// partition returns the final position of the item at middle.
func (s *sorter) partition(low, middle, high int) int {
	const inconsistent = "invalid order function for sorting"
	pivot := s.t.At(middle)
	s.swap(middle, high-1)
	for i, j := low, high-1; ; s.swap(i, j) {
		for i++; s.before(s.t.At(i), pivot); i++ {
			if i > high {
				s.Fail(inconsistent)
			}
		}
		for j--; s.before(pivot, s.t.At(j)); j-- {
			if j < low {
				s.Fail(inconsistent)
			}
		}
		if j < i {
			s.swap(high-1, i)
			return i
		}
	}
}

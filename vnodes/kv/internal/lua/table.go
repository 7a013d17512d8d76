package lua

import (
	"iter"
	"math"
	"math/bits"
	"slices"

	glua "github.com/yuin/gopher-lua"
)

// Table is a table of the interpreter, with a model of where Lua 5.1 would keep its keys: in an array for
// 1 to n, or in a chained hash table. That decides the order of pairs and the length of a table with holes.
// So the hash functions, the choice of free nodes and the sizes after a rehash must stay those of Lua 5.1.
//
// The interpreter reads raw directly. No write may bypass the model.
type Table struct {
	m        *Machine
	raw      *glua.LTable
	meta     *Table
	readOnly bool
	dense    int // raw has an array up to its highest integer key, and this much of it is charged

	array []bool // which keys have a value
	nodes []node // none, or a power of two
	free  int    // no node from here on is without a key
}

// node keeps its key when the value becomes nil, so that a traversal can go on.
type node struct {
	key  glua.LValue
	hash uint32
	next int32 // in the chain, counted from 1; 0 at its end
	used bool
}

// NewTable returns an empty table with room for the given numbers of items and other members.
func (m *Machine) NewTable(items, members int) *Table {
	m.Charge(tableSize + items*itemSize)
	t := &Table{m: m, raw: m.base.CreateTable(max(items, 1), max(members, 1)), dense: items} // for 0 it would reserve 32
	m.resize(t, items, members)
	m.tables[t.raw] = t
	return t
}

func (m *Machine) table(raw *glua.LTable) *Table {
	if t := m.tables[raw]; t != nil {
		return t
	}
	return m.libraries[raw]
}

func (t *Table) setMetatable(meta *Table) {
	t.meta = meta
	t.raw.Metatable = glua.LNil
	if meta != nil {
		t.raw.Metatable = meta.raw
	}
}

// Get is rawget.
func (t *Table) Get(key Value) Value { return t.m.export(t.raw.RawGet(t.m.raw(key))) }

// At is Get for an integer.
func (t *Table) At(i int) Value { return t.m.export(t.raw.RawGet(glua.LNumber(i))) }

// Set is rawset.
func (m *Machine) Set(t *Table, key, value Value) { m.set(t, m.raw(key), m.raw(value)) }

// SetAt is Set for an integer.
func (m *Machine) SetAt(t *Table, i int, value Value) { m.set(t, glua.LNumber(i), m.raw(value)) }

func (m *Machine) set(t *Table, key, value glua.LValue) { m.store(t, m.slot(t, key), key, value) }

// functionsOnly are the metamethods for which the interpreter does not take a table with __call.
var functionsOnly = []glua.LValue{glua.LString("__add"), glua.LString("__sub"), glua.LString("__eq"), glua.LString("__lt"), glua.LString("__le")}

// store sets the value of a key that has the given slot.
func (m *Machine) store(t *Table, used *bool, key, value glua.LValue) {
	if v, ok := value.(*glua.LTable); ok && v.Metatable != glua.LNil && slices.Contains(functionsOnly, key) {
		m.Refuse(key.String() + " must be a function")
	}
	switch i := arrayIndex(key); {
	case *used:
	case value == glua.LNil:
		return
	case i == 0 || i >= glua.MaxArrayIndex:
		m.Charge(memberSize)
	case i > t.dense:
		m.Charge((i - t.dense) * itemSize)
		t.dense = i
	}
	*used = value != glua.LNil
	t.raw.RawSet(key, value)
}

func (m *Machine) checkWritable(t *Table) {
	if t.readOnly {
		m.fail("Attempt to modify a readonly table")
	}
}

// slot returns the place of a key in the model, and adds the key if it is new.
func (m *Machine) slot(t *Table, key glua.LValue) *bool {
	m.tick()
	m.checkWritable(t)
	if i := arrayIndex(key); i > 0 && i <= len(t.array) {
		return &t.array[i-1]
	}
	if i := t.findNode(key); i >= 0 {
		return &t.nodes[i].used
	}
	if key == glua.LNil {
		m.fail("table index is nil")
	}
	if n, ok := key.(glua.LNumber); ok && math.IsNaN(float64(n)) {
		m.fail("table index is NaN")
	}
	if used := t.add(key, hashOf(key)); used != nil {
		return used
	}
	m.rehash(t, key)
	return m.slot(t, key)
}

func hashOf(key glua.LValue) (h uint32) {
	switch key := key.(type) {
	case glua.LString:
		h = uint32(len(key))
		for i := len(key) - 1; i >= 0; i-- {
			h ^= h<<5 + h>>2 + uint32(key[i])
		}
	case glua.LNumber:
		if b := math.Float64bits(float64(key)); key != 0 {
			h = uint32(b) + uint32(b>>32)
		}
	case glua.LBool:
		if key {
			h = 1
		}
	case *glua.LTable, *Function:
		h = uint32(identity(key))
	}
	return h
}

// home returns the node at which the chain for a key starts.
func (t *Table) home(key glua.LValue, hash uint32) int32 {
	mask := uint32(len(t.nodes) - 1)
	if _, ok := key.(glua.LNumber); ok {
		return int32(hash % (mask | 1))
	}
	return int32(hash & mask)
}

// arrayIndex returns key if it is a positive integer, and otherwise 0.
func arrayIndex(key glua.LValue) int {
	if n, ok := key.(glua.LNumber); ok && n >= 1 && n <= math.MaxInt32 && glua.LNumber(int(n)) == n {
		return int(n)
	}
	return 0
}

// findNode returns the position of a key in t.nodes, or -1.
func (t *Table) findNode(key glua.LValue) int32 {
	if len(t.nodes) == 0 {
		return -1
	}
	hash := hashOf(key)
	i := t.home(key, hash)
	for i >= 0 && (t.nodes[i].hash != hash || t.nodes[i].key != key) {
		i = t.nodes[i].next - 1
	}
	return i
}

// add puts a new key into a node, or returns nil if none is free. A key that occupies the new key's
// home without being at home there is moved away.
func (t *Table) add(key glua.LValue, hash uint32) *bool {
	if len(t.nodes) == 0 {
		return nil
	}
	home := t.home(key, hash)
	n := &t.nodes[home]
	if n.used {
		spare := t.takeFree()
		if spare < 0 {
			return nil
		}
		if before := t.home(n.key, n.hash); before == home {
			t.nodes[spare].next = n.next
			n.next = spare + 1
			n = &t.nodes[spare]
		} else {
			for t.nodes[before].next != home+1 {
				before = t.nodes[before].next - 1
			}
			t.nodes[before].next = spare + 1
			t.nodes[spare] = *n
			*n = node{}
		}
	}
	n.key = key
	n.hash = hash
	return &n.used
}

func (t *Table) takeFree() int32 {
	for t.free > 0 {
		t.free--
		if t.nodes[t.free].key == nil {
			return int32(t.free)
		}
	}
	return -1
}

// rehash makes room for a new key. The array becomes the largest power of two that is more than half used.
func (m *Machine) rehash(t *Table, key glua.LValue) {
	var byLog [32]int // how many keys are integers in (2^(i-1), 2^i]
	total := 0
	count := func(index int) {
		total++
		if index > 0 {
			byLog[bits.Len(uint(index-1))]++
		}
	}
	count(arrayIndex(key))
	for i, used := range t.array {
		if used {
			count(i + 1)
		}
	}
	for _, n := range t.nodes {
		if n.used {
			count(arrayIndex(n.key))
		}
	}
	size := 0
	inArray := 0
	below := 0
	for log, n := range byLog[:len(byLog)-1] {
		below += n
		if n > 0 && below > 1<<log/2 {
			size = 1 << log
			inArray = below
		}
	}
	m.resize(t, size, total-inArray)
}

func (m *Machine) resize(t *Table, items, members int) {
	if members > 0 {
		members = 1 << bits.Len(uint(members-1))
	}
	array := t.array
	nodes := t.nodes
	m.Charge(max(members-len(nodes), 0) * nodeSize)
	if items != len(array) {
		t.array = make([]bool, items)
		copy(t.array, array)
	}
	t.nodes = make([]node, members)
	t.free = members
	for i := items; i < len(array); i++ {
		if array[i] {
			*m.slot(t, glua.LNumber(i+1)) = true
		}
	}
	for i := len(nodes) - 1; i >= 0; i-- {
		if nodes[i].used {
			*m.slot(t, nodes[i].key) = true
		}
	}
}

func (t *Table) has(i int) bool {
	if i <= len(t.array) {
		return t.array[i-1]
	}
	return len(t.nodes) > 0 && t.raw.RawGet(glua.LNumber(i)) != glua.LNil
}

// Len is the operator #. It finds an item that is followed by nil, by bisection.
func (t *Table) Len() int {
	used, unused := 0, len(t.array)
	if unused == 0 || t.has(unused) {
		for used, unused = unused, unused+1; t.has(unused); used, unused = unused, 2*unused {
			if unused > math.MaxInt32/2 {
				t.m.Refuse("the length of this table is out of range")
			}
		}
	}
	for unused-used > 1 {
		if middle := used + (unused-used)/2; t.has(middle) {
			used = middle
		} else {
			unused = middle
		}
	}
	return used
}

// next returns the member that follows key, or nil at the end.
func (m *Machine) next(t *Table, key Value) (Value, Value) {
	m.tick()
	if t == m.globals {
		m.Refuse("the globals cannot be traversed")
	}
	raw := m.raw(key)
	i := arrayIndex(raw)
	if key != nil && (i == 0 || i > len(t.array)) {
		found := t.findNode(raw)
		if found < 0 {
			m.fail("invalid key to 'next'")
		}
		i = len(t.array) + int(found) + 1
	}
	for ; i < len(t.array); i++ {
		if t.array[i] {
			return float64(i + 1), t.At(i + 1)
		}
	}
	for i -= len(t.array); i < len(t.nodes); i++ {
		if n := &t.nodes[i]; n.used {
			return m.export(n.key), m.export(t.raw.RawGet(n.key))
		}
	}
	return nil, nil
}

// Pairs returns the members of t in the order of next.
func (m *Machine) Pairs(t *Table) iter.Seq2[Value, Value] {
	return func(yield func(key, value Value) bool) {
		for key, v := m.next(t, nil); key != nil && yield(key, v); {
			key, v = m.next(t, key)
		}
	}
}

package lua

import (
	"fmt"
	"strings"

	glua "github.com/yuin/gopher-lua"
)

// Member is a member of a library. Its value may be a [Native].
type Member struct {
	name  string
	value Value
}

// Def returns a Member.
func Def(name string, value Value) Member { return Member{name, value} }

func (m *Machine) newFunction(native Native) *Function {
	m.Charge(functionSize)
	return m.base.NewFunction(func(*glua.LState) int { return m.push(native(Call{m, m.valuesAbove(0)})...) })
}

// Fill adds members to t. Their order and t's size decide the order of pairs.
func (m *Machine) Fill(t *Table, members []Member) *Table {
	for _, member := range members {
		if native, ok := member.value.(Native); ok {
			member.value = m.newFunction(native)
		}
		m.Set(t, member.name, member.value)
	}
	return t
}

// Library returns a read-only table that starts with room for size members.
func (m *Machine) Library(size int, members []Member) *Table {
	t := m.Fill(m.NewTable(0, size), members)
	t.readOnly = true
	return t
}

// Unavailable returns a function that refuses to run.
func Unavailable(name string) Native {
	return func(c Call) []Value {
		c.Refuse(name + " is not available")
		return nil
	}
}

// Call is a call of a [Native]. Its methods count arguments from 1, and raise Lua's errors for bad ones.
type Call struct {
	*Machine
	Args []Value
}

// Fail raises an error at the caller's position.
func (c Call) Fail(format string, args ...any) { c.raise(1, fmt.Sprintf(format, args...)) }

// Require raises an error about argument i unless ok.
func (c Call) Require(ok bool, i int, problem string) {
	if ok {
		return
	}
	as := c.siteAt(1).callee
	switch as.kind {
	case "":
		as.text = "?"
	case "method":
		i--
		if i == 0 {
			c.Fail("calling '%s' on bad self (%s)", as.text, problem)
		}
	}
	c.Fail("bad argument #%d to '%s' (%s)", i, CString(as.text), problem)
}

func (c Call) requireType(ok bool, i int, want string) {
	if ok {
		return
	}
	got := "no value"
	if i <= len(c.Args) {
		got = TypeName(c.Arg(i))
	}
	c.Require(false, i, want+" expected, got "+got)
}

// RequireRoom raises an error if the call may not have n more values.
func (c Call) RequireRoom(n int, what string) {
	if len(c.Args)+n > MaxValues {
		c.Fail("stack overflow (%s)", what)
	}
}

// Arg returns an argument, or nil if it is absent.
func (c Call) Arg(i int) Value {
	if i > len(c.Args) {
		return nil
	}
	return c.Args[i-1]
}

// Any returns an argument that must be present.
func (c Call) Any(i int) Value {
	c.Require(i <= len(c.Args), i, "value expected")
	return c.Args[i-1]
}

// Number returns a number, or converts a numeral.
func (c Call) Number(i int) float64 {
	c.tick()
	n, ok := ToNumber(c.Arg(i))
	c.requireType(ok, i, "number")
	return n
}

// Long returns a number as an integer of 64 bits.
func (c Call) Long(i int) int64 { return Int64(c.Number(i)) }

// Int returns the low 32 bits of Long.
func (c Call) Int(i int) int { return int(int32(c.Long(i))) }

// OptLong is Long with a default.
func (c Call) OptLong(i int, otherwise int64) int64 {
	if c.Arg(i) == nil {
		return otherwise
	}
	return c.Long(i)
}

// OptInt is Int with a default.
func (c Call) OptInt(i, otherwise int) int { return int(int32(c.OptLong(i, int64(otherwise)))) }

// String returns a string, or converts a number.
func (c Call) String(i int) string {
	s, ok := ToString(c.Arg(i))
	c.requireType(ok, i, "string")
	return s
}

// OptString is String with a default.
func (c Call) OptString(i int, otherwise string) string {
	if c.Arg(i) == nil {
		return otherwise
	}
	return c.String(i)
}

// Table returns a table.
func (c Call) Table(i int) *Table {
	t, ok := c.Arg(i).(*Table)
	c.requireType(ok, i, "table")
	return t
}

func (c Call) function(i int) *Function {
	fn, ok := c.Arg(i).(*Function)
	c.requireType(ok, i, "function")
	return fn
}

// Buffer builds a string, and charges for it.
type Buffer struct {
	m    *Machine
	text strings.Builder
}

// NewBuffer returns an empty Buffer.
func (m *Machine) NewBuffer() *Buffer { return &Buffer{m: m} }

// Add appends s.
func (b *Buffer) Add(s string) {
	b.m.Charge(len(s))
	b.text.Grow(len(s)) // by doubling, which leaves less garbage than append
	b.text.WriteString(s)
}

// AddBytes appends bytes.
func (b *Buffer) AddBytes(bytes ...byte) { b.Add(string(bytes)) }

func (b *Buffer) String() string { return b.text.String() }

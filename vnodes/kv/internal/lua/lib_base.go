package lua

func (m *Machine) baseLibrary() []Member {
	next := m.newFunction(baseNext)
	nextItem := m.newFunction(baseNextItem)
	return []Member{
		{"_VERSION", "Lua 5.1"},
		{"assert", baseAssert},
		{"error", baseError},
		{"getmetatable", baseGetMetatable},
		{"ipairs", func(c Call) []Value { return Values(nextItem, c.Table(1), 0.0) }},
		{"next", baseNext},
		{"pairs", func(c Call) []Value { return Values(next, c.Table(1), nil) }},
		{"rawequal", func(c Call) []Value { return Values(c.Any(1) == c.Any(2)) }},
		{"rawget", func(c Call) []Value { return Values(c.Table(1).Get(c.Any(2))) }},
		{"rawset", baseRawSet},
		{"select", baseSelect},
		{"setmetatable", baseSetMetatable},
		{"tonumber", baseToNumber},
		{"tostring", baseToString},
		{"type", func(c Call) []Value { return Values(TypeName(c.Any(1))) }},
		{"unpack", baseUnpack},
		{"xpcall", baseXPCall},
		{"math", m.mathLibrary()},
		{"string", m.stringMeta.Get("__index")},
		{"table", m.tableLibrary()},
	}
}

func baseAssert(c Call) []Value {
	if !True(c.Any(1)) {
		c.Fail("%s", CString(c.OptString(2, "assertion failed!")))
	}
	return c.Args
}

func baseError(c Call) []Value {
	level := c.OptInt(2, 1)
	if message, ok := ToString(c.Arg(1)); ok && level > 0 {
		c.raise(level, message)
	}
	c.Throw(c.Arg(1))
	return nil
}

func baseGetMetatable(c Call) []Value {
	meta := c.metatable(c.Any(1))
	if meta == nil {
		return Values(nil)
	}
	if shown := meta.Get("__metatable"); shown != nil {
		return Values(shown)
	}
	return Values(meta)
}

func baseSetMetatable(c Call) []Value {
	t := c.Table(1)
	meta, ok := c.Arg(2).(*Table)
	c.Require(ok || len(c.Args) > 1 && c.Arg(2) == nil, 2, "nil or table expected")
	if c.metamethod(t, "__metatable") != nil {
		c.Fail("cannot change a protected metatable")
	}
	c.checkWritable(t)
	t.setMetatable(meta)
	return c.Args[:1]
}

func baseNext(c Call) []Value {
	if key, v := c.next(c.Table(1), c.Arg(2)); key != nil {
		return Values(key, v)
	}
	return Values(nil)
}

// baseNextItem is the iterator of ipairs.
func baseNextItem(c Call) []Value {
	i := c.Int(2) + 1
	if v := c.Table(1).At(i); v != nil {
		return Values(float64(i), v)
	}
	return nil
}

func baseRawSet(c Call) []Value {
	c.Set(c.Table(1), c.Any(2), c.Any(3))
	return c.Args[:1]
}

func baseSelect(c Call) []Value {
	if s, ok := c.Arg(1).(string); ok && s != "" && s[0] == '#' {
		return Values(float64(len(c.Args) - 1))
	}
	i := c.Int(1)
	if i < 0 {
		i += len(c.Args)
	}
	c.Require(i >= 1, 1, "index out of range")
	return c.Args[min(i, len(c.Args)):]
}

func baseToNumber(c Call) []Value {
	var n float64
	var ok bool
	if base := c.OptInt(2, 10); base == 10 {
		n, ok = ToNumber(c.Any(1))
	} else {
		s := c.String(1)
		c.Require(base >= 2 && base <= 36, 2, "base out of range")
		n, ok = parseInteger(CString(s), base)
	}
	if !ok {
		return Values(nil)
	}
	return Values(n)
}

func baseToString(c Call) []Value {
	v := c.Any(1)
	if handler := c.metamethod(v, "__tostring"); handler != nil {
		return Values(first(c.Call(handler, v)))
	}
	return Values(Describe(v))
}

func baseUnpack(c Call) []Value {
	t := c.Table(1)
	from, to := int64(c.OptInt(2, 1)), int64(c.OptInt(3, t.Len()))
	if from > to {
		return nil
	}
	if to-from+1+int64(len(c.Args)) > MaxValues {
		c.Fail("too many results to unpack")
	}
	items := make([]Value, to-from+1)
	for i := range items {
		items[i] = t.At(int(from) + i)
	}
	return items
}

// baseXPCall calls the handler after unwinding, which only the library debug could tell. An error in
// the handler calls it again.
func baseXPCall(c Call) []Value {
	handler := c.Any(2)
	results, failure := c.Try(c.Args[0])
	if failure == nil {
		return append(Values(true), results...)
	}
	if _, ok := handler.(*Function); ok {
		for range maxNested {
			results, failure = c.Try(handler, failure.Value)
			if failure == nil {
				return Values(false, first(results))
			}
		}
	}
	return Values(false, "error in error handling")
}

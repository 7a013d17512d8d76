package lua

import (
	"math"
	"strings"

	glua "github.com/yuin/gopher-lua"
)

// Hooks are globals whose names are no identifiers. The rewriter inserts their calls.
const (
	constantHook   = "(constant)"   // returns the literal of its site
	sameHook       = "(same)"       // returns its arguments
	packHook       = "(pack)"       // makes one value of its arguments, for tableHook and concatHook
	tableHook      = "(table)"      // {…}
	argHook        = "(arg)"        // the local arg of a variadic function
	closureHook    = "(closure)"    // charges for its argument
	assignHook     = "(assign)"     // t[k] = v
	concatHook     = "(concat)"     // ..
	lengthHook     = "(length)"     // #
	negateHook     = "(negate)"     // unary minus
	boundsHook     = "(bounds)"     // converts the bounds of a numeric for
	accumulateHook = "(accumulate)" // wraps the first operand of a long chain of arithmetic
	totalHook      = "(total)"      // unwraps the result
)

// globalsName is _G, which no local can hide.
const globalsName = "(globals)"

func (op arithmetic) hook() string { return "(" + op.event + ")" }

// newHook returns a function whose calls do not count as a level of the stack.
func (m *Machine) newHook(fn glua.LGFunction) *Function {
	hook := m.base.NewFunction(fn)
	m.hooks[hook] = true
	return hook
}

// installHooks also gives a metatable, which scripts cannot get, to each type but tables. It makes the
// interpreter call a hook where it would convert a string itself, or fail in its own words.
func (m *Machine) installHooks() {
	hooks := map[string]func(*glua.LState) glua.LValue{
		constantHook: func(*glua.LState) glua.LValue { return m.siteAt(1).literal },
		packHook:     func(l *glua.LState) glua.LValue { return &glua.LUserData{Value: unpacked(l)} },
		tableHook:    func(l *glua.LState) glua.LValue { return m.construct(m.siteAt(1).table, unpacked(l)).raw },
		argHook:      m.argTable,
		closureHook:  m.chargeClosure,
		assignHook:   func(l *glua.LState) glua.LValue { m.assign(l.Get(1), l.Get(2), l.Get(3)); return glua.LNil },
		concatHook:   func(l *glua.LState) glua.LValue { return m.concat(unpacked(l)) },
		lengthHook:   func(l *glua.LState) glua.LValue { return m.length(l.Get(1)) },
		negateHook:   func(l *glua.LState) glua.LValue { return m.calculate(negation, l.Get(1), l.Get(1)) },
		totalHook:    func(l *glua.LState) glua.LValue { return l.CheckUserData(1).Value.(*accumulator).total },
		accumulateHook: func(l *glua.LState) glua.LValue {
			return &glua.LUserData{Value: &accumulator{l.Get(1)}, Metatable: m.null.Metatable}
		},
	}
	for _, op := range arithmetics {
		hooks[op.hook()] = func(l *glua.LState) glua.LValue { return m.operate(op, l) }
	}
	for name, hook := range hooks {
		m.env.RawSetString(name, m.newHook(func(l *glua.LState) int {
			l.Push(hook(l))
			return 1
		}))
	}
	m.env.RawSetString(globalsName, m.globals.raw)
	m.env.RawSetString(boundsHook, m.newHook(m.bounds))
	m.env.RawSetString(sameHook, m.newHook((*glua.LState).GetTop))

	index := m.newHook(func(l *glua.LState) int {
		m.typeError("index", l.Get(1), m.siteAt(1).operand(0))
		return 0
	})
	call := m.newHook(func(l *glua.LState) int {
		m.callError(l.Get(1), m.siteAt(1))
		return 0
	})
	for _, sample := range []glua.LValue{glua.LNil, glua.LTrue, glua.LNumber(0), glua.LString(""), call, m.null} {
		meta := m.base.NewTable()
		meta.RawSetString("__call", call)
		meta.RawSetString("__index", index)
		if sample.Type() == glua.LTString {
			meta.RawSetString("__index", m.raw(m.stringMeta.Get("__index")))
		}
		for _, op := range arithmetics {
			meta.RawSetString(op.event, m.env.RawGetString(op.hook()))
		}
		m.base.SetMetatable(sample, meta)
	}
}

// unpacked returns the arguments of a hook, with the contents of those from packHook in their place.
func unpacked(l *glua.LState) []glua.LValue {
	values := make([]glua.LValue, 0, l.GetTop())
	for i := range l.GetTop() {
		if pack, ok := l.Get(i + 1).(*glua.LUserData); ok && pack.Value != nil {
			values = append(values, pack.Value.([]glua.LValue)...)
		} else {
			values = append(values, l.Get(i+1))
		}
	}
	return values
}

func (m *Machine) bounds(l *glua.LState) int {
	for i, what := range [...]string{"initial value", "limit", "step"} {
		n, ok := asNumber(l.Get(i + 1)).(glua.LNumber)
		if !ok {
			m.fail("'for' %s must be a number", what)
		}
		l.Push(n)
	}
	return 3
}

func (m *Machine) chargeClosure(l *glua.LState) glua.LValue {
	m.Charge(functionSize + len(l.CheckFunction(1).Upvalues)*upvalueSize)
	return l.Get(1)
}

type accumulator struct{ total glua.LValue }

// operate is the hook of a binary operator. A third argument is the left operand, which was to be read last.
func (m *Machine) operate(op arithmetic, l *glua.LState) glua.LValue {
	left, right := l.Get(1), l.Get(2)
	if l.GetTop() == 3 {
		left = l.Get(3)
	}
	if wrapper, ok := left.(*glua.LUserData); ok && wrapper.Value != nil {
		a := wrapper.Value.(*accumulator)
		a.total = m.calculate(op, a.total, right)
		return wrapper
	}
	return m.calculate(op, left, right)
}

// construct builds a table in the same steps as Lua 5.1, which stores items fifty at a time. That shows
// in {[1] = 'a', 'b'}.
func (m *Machine) construct(s *shape, values []glua.LValue) *Table {
	const itemsPerStore = 50
	t := m.NewTable(roundSize(s.items), roundSize(s.members))
	stored := 0
	items := values[:0]
	for _, keyed := range s.keyed {
		if keyed {
			m.set(t, values[0], values[1])
			values = values[2:]
			continue
		}
		items = append(items, values[0])
		values = values[1:]
		if len(items) == itemsPerStore {
			stored = m.storeItems(t, stored, items)
			items = items[:0]
		}
	}
	m.storeItems(t, stored, append(items, values...))
	return t
}

// storeItems puts items into the array of t after the first n, and returns their new number.
func (m *Machine) storeItems(t *Table, n int, items []glua.LValue) int {
	if n+len(items) > len(t.array) {
		m.resize(t, n+len(items), len(t.nodes))
	}
	for i, item := range items {
		m.set(t, glua.LNumber(n+i+1), item)
	}
	return n + len(items)
}

// roundSize rounds n up to four significant bits, as Lua's instruction for a new table does.
func roundSize(n int) int {
	shift := 0
	for ; n >= 16; shift++ {
		n = (n + 1) / 2
	}
	return n << shift
}

func (m *Machine) argTable(l *glua.LState) glua.LValue {
	t := m.NewTable(l.GetTop(), 1)
	m.Set(t, "n", float64(m.storeItems(t, 0, unpacked(l))))
	return t.raw
}

func (m *Machine) typeError(action string, v glua.LValue, n name) {
	if n.kind == "" {
		m.fail("attempt to %s a %s value", action, v.Type())
	}
	m.fail("attempt to %s %s '%s' (a %s value)", action, n.kind, CString(n.text), v.Type())
}

func (m *Machine) callError(v glua.LValue, s *site) {
	if s.callee.text == generator {
		s = &site{}
	}
	m.typeError("call", v, s.callee)
}

// metatable returns the metatable that scripts see.
func (m *Machine) metatable(v Value) *Table {
	switch v := v.(type) {
	case *Table:
		return v.meta
	case string:
		return m.stringMeta
	}
	return nil
}

func (m *Machine) metamethod(v Value, event string) Value {
	if meta := m.metatable(v); meta != nil {
		return meta.Get(event)
	}
	return nil
}

// binaryMetamethod calls the metamethod of a, or else that of b.
func (m *Machine) binaryMetamethod(event string, rawA, rawB glua.LValue) (result glua.LValue, ok bool) {
	a, b := m.export(rawA), m.export(rawB)
	handler := m.metamethod(a, event)
	if handler == nil {
		handler = m.metamethod(b, event)
		if handler == nil {
			return nil, false
		}
	}
	return m.raw(first(m.Call(handler, a, b))), true
}

// Index is t[key].
func (m *Machine) Index(t *Table, key Value) Value {
	return m.export(m.thread.GetTable(t.raw, m.raw(key)))
}

// assign is object[key] = v. As in Lua 5.1, a new key takes a node even if __newindex gets the value.
func (m *Machine) assign(object, key, v glua.LValue) {
	for i := range glua.MaxTableGetLoop {
		raw, ok := object.(*glua.LTable)
		if !ok && i == 0 {
			m.typeError("index", object, m.siteAt(1).operand(0))
		} else if !ok {
			m.typeError("index", object, name{})
		}
		t := m.table(raw)
		used := m.slot(t, key)
		handler := m.metamethod(t, "__newindex")
		if *used || handler == nil {
			m.store(t, used, key, v)
			return
		}
		if _, ok := handler.(*Function); ok {
			m.Call(handler, t, m.export(key), m.export(v))
			return
		}
		object = m.raw(handler)
	}
	m.fail("loop in settable")
}

// arithmetic is an operator on numbers.
type arithmetic struct {
	event string
	apply func(a, b float64) float64
}

var (
	arithmetics = map[string]arithmetic{
		"+": {"__add", func(a, b float64) float64 { return a + b }},
		"-": {"__sub", func(a, b float64) float64 { return a - b }},
		"*": {"__mul", func(a, b float64) float64 { return a * b }},
		"/": {"__div", func(a, b float64) float64 { return a / b }},
		"%": {"__mod", func(a, b float64) float64 { return a - float64(math.Floor(a/b)*b) }}, // the conversion prevents fusing
		"^": {"__pow", pow},
	}
	negation = arithmetic{"__unm", func(a, _ float64) float64 { return -a }}
)

// asNumber converts a numeral, and returns any other value as it is.
func asNumber(v glua.LValue) glua.LValue {
	if s, ok := v.(glua.LString); ok {
		if n, ok := ToNumber(string(s)); ok {
			return glua.LNumber(n)
		}
	}
	return v
}

func (m *Machine) calculate(op arithmetic, a, b glua.LValue) glua.LValue {
	x, okA := asNumber(a).(glua.LNumber)
	y, okB := asNumber(b).(glua.LNumber)
	if okA && okB {
		return glua.LNumber(op.apply(float64(x), float64(y)))
	}
	v, ok := m.binaryMetamethod(op.event, a, b)
	if !ok && okA {
		m.typeError("perform arithmetic on", b, m.siteAt(1).operand(1))
	} else if !ok {
		m.typeError("perform arithmetic on", a, m.siteAt(1).operand(0))
	}
	return v
}

func (m *Machine) length(v glua.LValue) glua.LValue {
	switch v := v.(type) {
	case glua.LString:
		return glua.LNumber(len(v))
	case *glua.LTable:
		return glua.LNumber(m.table(v).Len())
	}
	m.typeError("get length of", v, m.siteAt(1).operand(0))
	return nil
}

func isText(v Value) bool {
	switch v.(type) {
	case string, float64, glua.LString, glua.LNumber:
		return true
	}
	return false
}

// concat joins values from the right, and overwrites them. Each run of strings and numbers is copied once.
func (m *Machine) concat(values []glua.LValue) glua.LValue {
	for last := len(values) - 1; last > 0; {
		from := last - 1
		if a, b := values[from], values[last]; isText(a) && isText(b) {
			for from > 0 && isText(values[from-1]) {
				from--
			}
			values[from] = m.join(values[from : last+1])
		} else if v, ok := m.binaryMetamethod("__concat", a, b); ok {
			values[from] = v
		} else if isText(a) {
			m.typeError("concatenate", b, m.siteAt(1).operand(last))
		} else {
			m.typeError("concatenate", a, m.siteAt(1).operand(from))
		}
		last = from
	}
	return values[0]
}

func (m *Machine) join(values []glua.LValue) glua.LValue {
	parts := make([]string, 0, 8)
	for _, v := range values {
		s, _ := ToString(m.export(v))
		m.Charge(len(s))
		parts = append(parts, s)
	}
	return glua.LString(strings.Join(parts, ""))
}

// less is a < b. Strings are ordered by their bytes, as by a Redis in the C locale.
func (m *Machine) less(a, b Value) bool {
	m.tick()
	return m.thread.LessThan(m.raw(a), m.raw(b))
}

package script

import (
	"errors"
	"reflect"
	"time"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Limits for all scripts that share a Budget. Their partition waits while they run.
const (
	MaxTime   = time.Second
	MaxMemory = 128 << 20 // bytes allocated, including garbage
)

// Budget is what scripts have used of their limits. The zero value is unused.
type Budget struct {
	deadline  time.Time
	allocated int
}

var (
	errTime   = wire.Errorf(wire.TooLarge, "the script ran for more than %v and wrote nothing: do less per call", MaxTime)
	errMemory = wire.Errorf(wire.TooLarge, "the script allocated more than %d MiB and wrote nothing: do less per call", MaxMemory>>20)
)

// Estimated sizes, in bytes.
const (
	tableCost = 1 << 10
	itemCost  = 64 // of a table's member or a reply's item
	gapCost   = 32 // of each unused index before an array's member
)

// charge accounts for n bytes, and ends the script if it is over a limit.
func (m *machine) charge(n int) {
	if n > MaxMemory-m.budget.allocated {
		m.abort(errMemory)
	}
	m.budget.allocated += n
	if m.Context().Err() != nil {
		m.abort(errTime)
	}
}

// chargeKey accounts for a new member of a table whose array has the given length.
func (m *machine) chargeKey(key lua.LValue, length int) {
	m.charge(itemCost)
	if i, ok := key.(lua.LNumber); ok && i > lua.LNumber(length) && i < lua.LNumber(lua.MaxArrayIndex) && i == lua.LNumber(int(i)) {
		m.charge((int(i) - length) * gapCost)
	}
}

// The interpreter has no hook for allocations. So each expression that allocates is compiled as a
// call of one of these globals, whose names are not identifiers.
const (
	valueHook = "(value)" // around a concatenation, table or constructor's key
	tableHook = "(table)" // around the t of an assignment to t[k]
)

func (m *machine) valueHook(l *lua.LState) int {
	switch v := l.Get(1).(type) {
	case lua.LString:
		m.charge(len(v))
	case *lua.LTable:
		m.charge(tableCost + v.Len()*gapCost)
	default:
		m.chargeKey(v, 0)
	}
	l.SetTop(1)
	return 1
}

// tableHook returns a proxy whose __newindex is assign.
func (m *machine) tableHook(l *lua.LState) int {
	return m.push(&lua.LUserData{Value: l.Get(1), Metatable: m.proxyMeta})
}

func (m *machine) assign(l *lua.LState) int {
	target, key := l.CheckUserData(1).Value.(lua.LValue), l.Get(2)
	if t, ok := target.(*lua.LTable); ok && t.RawGet(key) == lua.LNil {
		m.chargeKey(key, t.Len())
	}
	l.SetTable(target, key, l.Get(3))
	return 0
}

// instrument inserts the hooks into chunk.
func instrument(chunk []ast.Stmt) error {
	const maxDepth = 2000 // in steps of walk, 3 or 4 per level of syntax
	if !walk(reflect.ValueOf(chunk), maxDepth) {
		return errors.New("chunk has too many syntax levels")
	}
	return nil
}

// walk rewrites the syntax tree from its leaves up; false if it is too deep. Package ast has no visitor.
func walk(v reflect.Value, depth int) bool {
	ok := depth > 0
	switch v.Kind() {
	case reflect.Slice:
		for i := 0; ok && i < v.Len(); i++ {
			ok = walk(v.Index(i), depth-1)
		}
	case reflect.Struct:
		for i := 0; ok && i < v.NumField(); i++ {
			ok = walk(v.Field(i), depth-1)
		}
	case reflect.Pointer, reflect.Interface:
		if ok = ok && walk(v.Elem(), depth-1); ok && v.CanSet() {
			rewrite(v)
		}
	}
	return ok
}

func rewrite(v reflect.Value) {
	switch node := v.Interface().(type) {
	case *ast.StringConcatOpExpr, *ast.TableExpr:
		v.Set(reflect.ValueOf(hooked(valueHook, node.(ast.Expr))))
	case *ast.Field:
		if _, name := node.Key.(*ast.StringExpr); node.Key != nil && !name {
			node.Key = hooked(valueHook, node.Key)
		}
	case *ast.AssignStmt:
		for _, target := range node.Lhs {
			if member, ok := target.(*ast.AttrGetExpr); ok {
				member.Object = hooked(tableHook, member.Object)
			}
		}
	}
}

func hooked(hook string, e ast.Expr) ast.Expr {
	call := &ast.FuncCallExpr{Func: &ast.IdentExpr{Value: hook}, Args: []ast.Expr{e}, AdjustRet: true}
	for _, node := range []ast.Expr{call, call.Func} {
		node.SetLine(e.Line())
		node.SetLastLine(e.LastLine())
	}
	return call
}

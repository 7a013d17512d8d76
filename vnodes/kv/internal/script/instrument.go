package script

import (
	"errors"
	"reflect"
	"strconv"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// The interpreter has no hook for allocations, and converts numbers unlike Lua 5.1. So some syntax is
// compiled as calls of these globals, whose names are not identifiers.
const (
	valueHook  = "(value)"  // around a concatenation, a table or a constructor's key
	textHook   = "(text)"   // around an operand of a concatenation
	numberHook = "(number)" // around the bounds of a loop
	assignHook = "(assign)" // in the place of t[k] = v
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
	return m.push(l.Get(1))
}

func (m *machine) textHook(l *lua.LState) int { return m.push(numberAsText(l.Get(1))) }

func (m *machine) numberHook(l *lua.LState) int {
	m.toNumbers(1)
	return m.push(l.Get(1))
}

func (m *machine) assignHook(l *lua.LState) int {
	target, key := l.Get(1), l.Get(2)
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
	case *ast.StringConcatOpExpr:
		node.Lhs, node.Rhs = hooked(textHook, node.Lhs), hooked(textHook, node.Rhs)
		v.Set(reflect.ValueOf(hooked(valueHook, node)))
	case *ast.TableExpr:
		v.Set(reflect.ValueOf(hooked(valueHook, node)))
	case *ast.Field:
		if _, name := node.Key.(*ast.StringExpr); node.Key != nil && !name {
			node.Key = hooked(valueHook, node.Key)
		}
	case *ast.NumberForStmt:
		node.Init, node.Limit = hooked(numberHook, node.Init), hooked(numberHook, node.Limit)
	case *ast.AssignStmt:
		v.Set(reflect.ValueOf(assignment(node)))
	}
}

// assignment evaluates all operands of s into new locals before it assigns any. That also avoids two
// bugs of the compiler, which overwrites a local too early in a, b = b, a and in parameter = f(parameter).
func assignment(s *ast.AssignStmt) ast.Stmt {
	locals := at(s, &ast.LocalAssignStmt{})
	local := func() ast.Expr {
		name := "(" + strconv.Itoa(len(locals.Names)) + ")"
		locals.Names = append(locals.Names, name)
		return at(s, &ast.IdentExpr{Value: name})
	}
	for _, target := range s.Lhs {
		if member, ok := target.(*ast.AttrGetExpr); ok {
			locals.Exprs = append(locals.Exprs, member.Object, member.Key)
			member.Object, member.Key = local(), local()
		}
	}
	locals.Exprs = append(locals.Exprs, s.Rhs...)
	block := at(s, &ast.DoBlockStmt{Stmts: []ast.Stmt{locals}})
	for _, target := range s.Lhs {
		var one ast.Stmt
		if member, ok := target.(*ast.AttrGetExpr); ok {
			one = &ast.FuncCallStmt{Expr: hooked(assignHook, member.Object, member.Key, local())}
		} else {
			one = &ast.AssignStmt{Lhs: []ast.Expr{target}, Rhs: []ast.Expr{local()}}
		}
		block.Stmts = append(block.Stmts, at(s, one))
	}
	return block
}

func hooked(hook string, args ...ast.Expr) ast.Expr {
	return at(args[0], &ast.FuncCallExpr{Func: at(args[0], &ast.IdentExpr{Value: hook}), Args: args, AdjustRet: true})
}

// at gives node the position of source.
func at[T ast.PositionHolder](source ast.PositionHolder, node T) T {
	node.SetLine(source.Line())
	node.SetLastLine(source.LastLine())
	return node
}

package lua

import (
	"math"
	"strconv"

	glua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// operand is a rewritten expression.
type operand struct {
	expr    ast.Expr // nil for a literal that is not yet settled
	literal Value    // a number or a string
	name    name
	local   string // if it is a local of this function, which Lua reads only when the operation runs
	number  bool   // it is a number, and not -0
	exit    exit
}

// exit is where Lua ends up in an and or an or when it looks for a value's name. It takes every jump.
type exit int

const (
	exitFalse exit = iota - 1
	noExit
	exitTrue
)

// simple reports whether computing o cannot assign to a variable.
func (o operand) simple() bool { return o.literal != nil || o.local != "" }

// truth returns the truth of a constant.
func (o operand) truth() (truth, constant bool) {
	switch o.expr.(type) {
	case *ast.NilExpr, *ast.FalseExpr:
		return false, true
	case *ast.TrueExpr:
		return true, true
	}
	return true, o.literal != nil
}

func numeral(n float64) operand { return operand{literal: n, number: n != 0} }

// settle makes a literal one of the function's constants.
func (r *rewriter) settle(o operand) operand {
	if o.expr != nil {
		return o
	}
	r.searched()
	var value glua.LValue
	switch v := o.literal.(type) {
	case string:
		o.expr = &ast.StringExpr{Value: v}
		value = glua.LString(v)
	case float64:
		if v == 0 {
			if r.fn.zero == nil {
				r.fn.zero = new(v)
			}
			v = *r.fn.zero
		}
		o.expr = &ast.NumberExpr{Value: strconv.FormatFloat(v, 'e', -1, 64)}
		value = glua.LNumber(v)
	}
	if len(r.fn.constants) < maxConstants {
		r.fn.constants[o.literal] = true
	} else if !r.fn.constants[o.literal] {
		o.expr = r.hook(constantHook, site{literal: value})
	}
	return o
}

func (r *rewriter) settled(e ast.Expr) operand { return r.settle(r.operand(e)) }

func (r *rewriter) expression(e ast.Expr) ast.Expr { return r.settled(e).expr }

func (r *rewriter) expressions(list []ast.Expr) []ast.Expr {
	for i, e := range list {
		list[i] = r.expression(e)
	}
	return list
}

func (r *rewriter) operand(e ast.Expr) operand {
	defer r.visit(e)()
	switch e := e.(type) {
	case *ast.NumberExpr:
		n, _ := parseNumber(e.Value)
		return numeral(n)
	case *ast.StringExpr:
		return operand{literal: unescapeGoto(e.Value)}
	case *ast.Comma3Expr:
		r.fn.usesDots = true
		if !r.fn.variadic {
			reject(r.line, "cannot use '...' outside a vararg function near '...'")
		}
	case *ast.IdentExpr:
		return r.variable(e)
	case *ast.AttrGetExpr:
		object := r.settled(e.Object)
		key := r.settled(e.Key)
		e.Object = object.expr
		e.Key = key.expr
		text, ok := key.literal.(string)
		if !ok {
			text = "?"
		}
		return operand{expr: at(r, e, site{operands: []name{object.name}}), name: name{"field", text}}
	case *ast.FuncCallExpr:
		return operand{expr: r.call(e)}
	case *ast.FunctionExpr:
		return operand{expr: r.function(e)}
	case *ast.TableExpr:
		return operand{expr: r.constructor(e)}
	case *ast.StringConcatOpExpr:
		return operand{expr: r.concatenation(e)}
	case *ast.ArithmeticOpExpr:
		return r.arithmetic(e, 0)
	case *ast.RelationalOpExpr:
		e.Lhs = r.expression(e.Lhs)
		e.Rhs = r.expression(e.Rhs)
		at(r, e, site{})
	case *ast.LogicalOpExpr:
		return r.logical(e)
	case *ast.UnaryNotOpExpr:
		o := r.operand(e.Expr)
		if truth, constant := o.truth(); constant {
			return operand{expr: boolean(!truth)}
		}
		e.Expr = o.expr
		return operand{expr: e, exit: -o.exit}
	case *ast.UnaryMinusOpExpr:
		o := r.operand(e.Expr)
		if n, ok := o.literal.(float64); ok {
			return numeral(-n)
		}
		return operand{expr: r.hook(negateHook, site{operands: []name{o.name}}, single(r.settle(o).expr))}
	case *ast.UnaryLenOpExpr:
		o := r.settled(e.Expr)
		return operand{expr: r.hook(lengthHook, site{operands: []name{o.name}}, single(o.expr)), number: true}
	}
	return operand{expr: e}
}

func (r *rewriter) logical(e *ast.LogicalOpExpr) operand {
	left := r.operand(e.Lhs)
	decisive := exitTrue
	if e.Operator == "and" {
		decisive = exitFalse
	}
	if truth, constant := left.truth(); constant && truth == (decisive == exitFalse) {
		right := r.operand(e.Rhs)
		right.expr = single(right.expr)
		return right
	}
	e.Lhs = r.settle(left).expr
	right := r.settled(e.Rhs)
	if truth, constant := right.truth(); constant {
		right.exit = map[bool]exit{false: exitFalse, true: exitTrue}[truth]
	}
	e.Rhs = right.expr
	if left.exit == -decisive {
		return operand{expr: e, name: right.name, exit: right.exit}
	}
	return operand{expr: e, exit: decisive}
}

func boolean(b bool) ast.Expr {
	if b {
		return &ast.TrueExpr{}
	}
	return &ast.FalseExpr{}
}

func (r *rewriter) variable(e *ast.IdentExpr) operand {
	text := unescapeGoto(e.Value)
	switch v := r.lookup(e.Value); {
	case v == nil && text != e.Value: // its true name may be that of a local by now
		global := &ast.AttrGetExpr{Object: ident(globalsName), Key: r.settle(operand{literal: text}).expr}
		return operand{expr: at(r, global, site{})}
	case v == nil:
		r.fn.constants[text] = true
		return operand{expr: at(r, e, site{}), name: name{"global", text}}
	case v.owner == r.fn:
		return operand{expr: e, name: name{"local", text}, local: e.Value, number: v.counter}
	}
	return operand{expr: e, name: name{"upvalue", text}}
}

func (r *rewriter) call(e *ast.FuncCallExpr) ast.Expr {
	var s site
	if e.Func != nil {
		callee := r.settled(e.Func)
		e.Func = callee.expr
		s.callee = callee.name
	} else {
		object := r.settled(e.Receiver)
		e.Receiver = object.expr
		e.Method = unescapeGoto(e.Method)
		s.callee = name{"method", e.Method}
		s.operands = []name{object.name}
		r.fn.constants[e.Method] = true
		r.line = r.methods[0]
		r.methods = r.methods[1:]
		r.searched()
	}
	s.line = r.line
	r.expressions(e.Args)
	return at(r, e, s)
}

// shape is what tableHook needs to know of a constructor.
type shape struct {
	keyed          []bool // for each field, except a last one with any number of values
	items, members int
}

// constructor passes all keys and values to a hook. The compiler mixes up items and members.
func (r *rewriter) constructor(e *ast.TableExpr) ast.Expr {
	var values, rest []ast.Expr
	s := &shape{}
	for i, field := range e.Fields {
		if field.Key != nil {
			values = append(values, single(r.expression(field.Key)))
			s.members++
		}
		v := r.expression(field.Value)
		if field.Key == nil && i == len(e.Fields)-1 && expands(v) {
			rest = []ast.Expr{v}
			break
		}
		values = append(values, single(v))
		s.keyed = append(s.keyed, field.Key != nil)
	}
	s.items = len(s.keyed) - s.members
	return r.hook(tableHook, site{table: s}, append(r.grouped(values), rest...)...)
}

func expands(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.FuncCallExpr:
		return !e.AdjustRet
	case *ast.Comma3Expr:
		return !e.AdjustRet
	}
	return false
}

// concatenation makes one call of a .. b .. c.
func (r *rewriter) concatenation(e *ast.StringConcatOpExpr) ast.Expr {
	var s site
	var values []ast.Expr
	add := func(part ast.Expr) {
		o := r.settled(part)
		values = append(values, single(o.expr))
		s.operands = append(s.operands, o.name)
	}
	for {
		add(e.Lhs)
		next, ok := e.Rhs.(*ast.StringConcatOpExpr)
		if !ok {
			add(e.Rhs)
			return r.hook(concatHook, s, r.grouped(values)...)
		}
		e = next
	}
}

// arithmetic rewrites an operation that is the left operand of outer others. The interpreter loses the
// sign of -0 and has its own % and ^, so most operations become calls. Those nest, and each takes a
// register. So in a long chain the operators stay, and work on an accumulator whose metamethods are the hooks.
func (r *rewriter) arithmetic(e *ast.ArithmeticOpExpr, outer int) operand {
	const longChain = 8
	var left operand
	inner, chained := e.Lhs.(*ast.ArithmeticOpExpr)
	if chained {
		leave := r.visit(inner)
		left = r.arithmetic(inner, outer+1)
		leave()
	} else {
		left = r.operand(e.Lhs)
	}
	right := r.operand(e.Rhs)
	op := arithmetics[e.Operator]
	a, okA := left.literal.(float64)
	b, okB := right.literal.(float64)
	if okA && okB && (b != 0 || e.Operator != "/") && !math.IsNaN(op.apply(a, b)) {
		return numeral(op.apply(a, b))
	}
	s := site{operands: []name{left.name, right.name}}
	e.Rhs = single(r.settle(right).expr)
	e.Lhs = single(r.settle(left).expr)
	var result ast.Expr
	accumulated := outer >= longChain && chained && left.literal == nil
	switch {
	case accumulated, e.Operator == "+" && (left.number || right.number), e.Operator == "-" && (left.number || okB && b != 0):
		result = at(r, e, s) // the result is not -0, and the metatable of numbers has the hooks for other operands
	case left.local != "" && !right.simple():
		result = r.hook(op.hook(), s, &ast.NilExpr{}, e.Rhs, e.Lhs)
	default:
		result = r.hook(op.hook(), s, e.Lhs, e.Rhs)
	}
	if !accumulated && outer > longChain {
		result = r.hook(accumulateHook, site{}, result)
	} else if accumulated && outer == longChain {
		result = r.hook(totalHook, site{}, result)
	}
	return operand{expr: result}
}

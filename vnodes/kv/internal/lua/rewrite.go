package lua

import (
	"slices"
	"strconv"

	"github.com/yuin/gopher-lua/ast"
)

// The limits of a script.
const (
	maxUpvalues  = 60   // of a function, as in Redis
	maxFunctions = 1000 // each takes 16 KiB
	maxConstants = 200  // of a function; further literals are kept in their sites

	// maxSearch bounds the steps of the compiler's linear searches for variables and constants.
	maxSearch = 30_000_000
)

// rewriter turns a syntax tree into one that gopher-lua runs as Lua 5.1 would. It visits the nodes in
// the order of the source.
type rewriter struct {
	sites     []*site
	line      int   // the last that has been visited
	methods   []int // the lines of the method calls that are still to come
	depth     int
	functions int
	search    int
	fn        *function
	variables []*variable            // in scope, also those of enclosing functions
	visible   map[string][]*variable // the variables in scope by name, the innermost last
}

// function is what the rewriter knows of a function.
type function struct {
	outer     *function
	variadic  bool
	usesDots  bool
	constants map[Value]bool
	zero      *float64 // the first of 0 and -0, which Lua 5.1 takes for the same constant
	upvalues  []*variable
	breaks    *bool // whether the innermost loop has a break; nil outside loops
}

type variable struct {
	name    string
	owner   *function
	used    bool
	counter bool // of a numeric for
}

func newRewriter(methodLines []int) *rewriter {
	return &rewriter{
		sites: []*site{{line: 1}}, methods: methodLines, visible: map[string][]*variable{},
		fn: &function{variadic: true, constants: map[Value]bool{}},
	}
}

// visit enters a node, and returns the function that leaves it.
func (r *rewriter) visit(node ast.PositionHolder) func() {
	r.line = max(r.line, node.Line())
	r.depth++
	if r.depth > maxDepth {
		reject(r.line, "chunk has too many syntax levels")
	}
	return func() {
		r.depth--
		r.line = max(r.line, node.LastLine())
	}
}

// at gives node a site, by default on the current line.
func at[T ast.PositionHolder](r *rewriter, node T, s site) T {
	if s.line == 0 {
		s.line = r.line
	}
	node.SetLine(len(r.sites))
	r.sites = append(r.sites, &s)
	return node
}

// searched accounts for a name or constant that the compiler will look up.
func (r *rewriter) searched() {
	r.search += len(r.variables) + r.depth + len(r.fn.constants)
	if r.search > maxSearch {
		reject(r.line, "the script would take too long to compile: use fewer names in a function, or less nesting")
	}
}

func (r *rewriter) declare(names ...string) (last *variable) {
	for _, name := range names {
		last = &variable{name: name, owner: r.fn}
		r.variables = append(r.variables, last)
		r.visible[name] = append(r.visible[name], last)
	}
	return last
}

// scope returns the function that forgets the variables declared from now on.
func (r *rewriter) scope() func() {
	n := len(r.variables)
	return func() {
		for _, v := range r.variables[n:] {
			r.visible[v.name] = r.visible[v.name][:len(r.visible[v.name])-1]
		}
		r.variables = r.variables[:n]
	}
}

// lookup returns the variable with a name, or nil for a global.
func (r *rewriter) lookup(name string) *variable {
	r.searched()
	all := r.visible[name]
	if len(all) == 0 {
		return nil
	}
	v := all[len(all)-1]
	v.used = true
	for fn := r.fn; fn != v.owner && !slices.Contains(fn.upvalues, v); fn = fn.outer {
		fn.upvalues = append(fn.upvalues, v)
		if len(fn.upvalues) > maxUpvalues {
			reject(r.line, "function has more than %d upvalues", maxUpvalues)
		}
	}
	return v
}

func ident(name string) ast.Expr { return &ast.IdentExpr{Value: name} }

// hook returns a call of a hook, with one result.
func (r *rewriter) hook(name string, s site, args ...ast.Expr) *ast.FuncCallExpr {
	r.searched()
	return at(r, &ast.FuncCallExpr{Func: ident(name), Args: args, AdjustRet: true}, s)
}

// single limits e to one value.
func single(e ast.Expr) ast.Expr {
	switch e := e.(type) {
	case *ast.FuncCallExpr:
		e.AdjustRet = true
	case *ast.Comma3Expr:
		e.AdjustRet = true
	}
	return e
}

// grouped packs a long list of single values, because a function has only 200 registers.
func (r *rewriter) grouped(values []ast.Expr) []ast.Expr {
	const most = 8
	for len(values) > most {
		var groups []ast.Expr
		for group := range slices.Chunk(values, most) {
			groups = append(groups, r.hook(packHook, site{}, group...))
		}
		values = groups
	}
	return values
}

func (r *rewriter) newProto() {
	r.functions++
	if r.functions > maxFunctions {
		reject(r.line, "the script has more than %d functions", maxFunctions)
	}
}

func (r *rewriter) function(e *ast.FunctionExpr) ast.Expr {
	r.newProto()
	fn := &function{outer: r.fn, variadic: e.ParList.HasVargs, constants: map[Value]bool{}}
	r.fn = fn
	leave := r.scope()
	r.declare(e.ParList.Names...)
	arg := &variable{}
	if fn.variadic {
		arg = r.declare("arg")
	}
	e.Stmts = r.block(e.Stmts)
	if arg.used { // Lua 5.0's table of the extra arguments, which is nil beside "..."
		declaration := &ast.LocalAssignStmt{Names: []string{"arg"}}
		if !fn.usesDots {
			declaration.Exprs = []ast.Expr{r.hook(argHook, site{}, &ast.Comma3Expr{})}
		}
		e.Stmts = slices.Insert(e.Stmts, 0, ast.Stmt(declaration))
	}
	leave()
	r.fn = fn.outer
	return r.hook(closureHook, site{}, e)
}

func (r *rewriter) block(list []ast.Stmt) []ast.Stmt {
	defer r.scope()()
	return r.statements(list)
}

func (r *rewriter) statements(list []ast.Stmt) []ast.Stmt {
	for i, s := range list {
		list[i] = r.statement(s)
	}
	return list
}

func (r *rewriter) statement(s ast.Stmt) ast.Stmt {
	defer r.visit(s)()
	switch s := s.(type) {
	case *ast.LocalAssignStmt:
		r.expressions(s.Exprs)
		r.declare(s.Names...)
	case *ast.AssignStmt:
		return r.assignment(s, 0)
	case *ast.FuncDefStmt:
		target := s.Name.Func
		if target == nil {
			target = &ast.AttrGetExpr{Object: s.Name.Receiver, Key: &ast.StringExpr{Value: s.Name.Method}}
			s.Func.ParList.Names = slices.Insert(s.Func.ParList.Names, 0, "self")
		}
		return r.assignment(&ast.AssignStmt{Lhs: []ast.Expr{target}, Rhs: []ast.Expr{s.Func}}, s.Line())
	case *ast.FuncCallStmt:
		if !expands(s.Expr) { // it is in parentheses
			reject(r.line, "syntax error")
		}
		r.expression(s.Expr)
	case *ast.ReturnStmt:
		r.expressions(s.Exprs)
	case *ast.DoBlockStmt:
		r.block(s.Stmts)
	case *ast.IfStmt:
		s.Condition = r.condition(s.Condition)
		r.block(s.Then)
		r.block(s.Else)
	case *ast.BreakStmt:
		if r.fn.breaks == nil {
			reject(r.line, "no loop to break")
		}
		*r.fn.breaks = true
	default:
		return r.loop(s)
	}
	return s
}

func (r *rewriter) condition(e ast.Expr) ast.Expr {
	o := r.operand(e)
	if truth, constant := o.truth(); constant {
		return boolean(truth)
	}
	return o.expr
}

func do(list ...ast.Stmt) ast.Stmt { return &ast.DoBlockStmt{Stmts: list} }

// loop avoids three faults of the compiler. It follows a jump wrongly if that is a loop's first
// instruction. It takes as many values for a generic for as that has variables. And a break leaves
// captured variables open.
func (r *rewriter) loop(s ast.Stmt) ast.Stmt {
	defer r.scope()()
	outer := r.fn.breaks
	breaks := false
	functions := r.functions
	r.fn.breaks = &breaks
	loop := s
	switch s := s.(type) {
	case *ast.WhileStmt:
		s.Condition = r.condition(s.Condition)
		if startsWithConstant(s.Condition) {
			s.Condition = &ast.LogicalOpExpr{Operator: "and", Lhs: ident(sameHook), Rhs: s.Condition}
		}
		r.statements(s.Stmts)
	case *ast.RepeatStmt:
		s.Stmts = padded(r.statements(s.Stmts))
		s.Condition = r.condition(s.Condition)
	case *ast.NumberForStmt:
		loop = r.numericLoop(s)
	case *ast.GenericForStmt:
		iterator := site{line: s.Exprs[0].Line(), callee: name{"local", generator}}
		values := r.hook(sameHook, site{}, r.expressions(s.Exprs)...)
		values.AdjustRet = false
		s.Exprs = []ast.Expr{values}
		r.declare(s.Names...)
		at(r, s, iterator).Stmts = padded(r.statements(s.Stmts))
	}
	r.fn.breaks = outer
	if !breaks || r.functions == functions {
		return loop
	}
	// A block with a captured variable closes all variables above that at its end.
	r.newProto()
	const captured = "(captured)"
	closure := &ast.FunctionExpr{ParList: &ast.ParList{}, Stmts: []ast.Stmt{&ast.ReturnStmt{Exprs: []ast.Expr{ident(captured)}}}}
	return do(&ast.LocalAssignStmt{Names: []string{captured}, Exprs: []ast.Expr{closure}}, loop)
}

// generator is the name of the iterator of a generic for.
const generator = "(for generator)"

func padded(body []ast.Stmt) []ast.Stmt {
	return slices.Insert(body, 0, do(&ast.LocalAssignStmt{Names: []string{"(pad)"}}))
}

func startsWithConstant(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.LogicalOpExpr:
		return startsWithConstant(e.Lhs)
	case *ast.UnaryNotOpExpr:
		return startsWithConstant(e.Expr)
	}
	_, constant := e.(ast.ConstExpr)
	return constant
}

// numericLoop has a hook convert and check the bounds, unless they are numbers for certain.
func (r *rewriter) numericLoop(s *ast.NumberForStmt) ast.Stmt {
	if s.Step == nil {
		s.Step = &ast.NumberExpr{Value: "1"}
	}
	from := r.settled(s.Init)
	to := r.settled(s.Limit)
	step := r.settled(s.Step)
	s.Init = from.expr
	s.Limit = to.expr
	s.Step = step.expr
	var loop ast.Stmt = s
	if !from.number || !to.number || !step.number {
		bounds := r.hook(boundsHook, site{}, s.Init, s.Limit, single(s.Step))
		bounds.AdjustRet = false
		s.Init = ident("(from)")
		s.Limit = ident("(to)")
		s.Step = ident("(step)")
		loop = do(&ast.LocalAssignStmt{Names: []string{"(from)", "(to)", "(step)"}, Exprs: []ast.Expr{bounds}}, s)
	}
	r.declare(s.Name).counter = true
	r.statements(s.Stmts)
	return loop
}

// assignment computes the tables and keys of the targets, and then the values, into new locals. It stores
// them from right to left. The compiler would overwrite a local too early, as in a, b = b, a.
func (r *rewriter) assignment(s *ast.AssignStmt, line int) ast.Stmt {
	temporaries := &ast.LocalAssignStmt{}
	temporary := func() ast.Expr {
		temporaries.Names = append(temporaries.Names, "("+strconv.Itoa(len(temporaries.Names))+")")
		return ident(temporaries.Names[len(temporaries.Names)-1])
	}
	// Lua reads a local table or key only when it stores, unless a target to the right is that local.
	keep := func(o operand, later []ast.Expr) ast.Expr {
		if o.simple() && !slices.ContainsFunc(later, func(e ast.Expr) bool {
			target, ok := e.(*ast.IdentExpr)
			return ok && target.Value == o.local
		}) {
			return o.expr
		}
		temporaries.Exprs = append(temporaries.Exprs, single(o.expr))
		return temporary()
	}
	if len(s.Lhs) > maxLevels {
		reject(r.line, "too many variables in assignment")
	}
	type member struct {
		object, key ast.Expr
		name        name
	}
	members := make([]member, len(s.Lhs))
	for i, target := range s.Lhs {
		switch target := target.(type) {
		case *ast.AttrGetExpr:
			object := r.settled(target.Object)
			members[i] = member{keep(object, s.Lhs[i:]), keep(r.settled(target.Key), s.Lhs[i:]), object.name}
		case *ast.IdentExpr:
			if v := r.lookup(target.Value); v != nil {
				v.counter = false
			} else {
				members[i] = member{object: ident(globalsName), key: &ast.NilExpr{}} // the hook fails
			}
		}
	}
	temporaries.Exprs = append(temporaries.Exprs, r.expressions(s.Rhs)...)
	stores := make([]ast.Stmt, len(s.Lhs))
	for i, m := range members {
		if m.object == nil {
			stores[i] = &ast.AssignStmt{Lhs: s.Lhs[i : i+1], Rhs: []ast.Expr{temporary()}}
		} else {
			stores[i] = &ast.FuncCallStmt{Expr: r.hook(assignHook, site{line: line, operands: []name{m.name}}, m.object, m.key, temporary())}
		}
	}
	slices.Reverse(stores)
	return do(slices.Insert(stores, 0, ast.Stmt(temporaries))...)
}

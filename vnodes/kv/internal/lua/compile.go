package lua

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	glua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/parse"
)

// ChunkName is the script's name in errors.
const ChunkName = "user_script"

// Chunk is a compiled script. It is safe for concurrent use.
type Chunk struct {
	Size  int // estimate of its memory in bytes
	proto *glua.FunctionProto
	sites []*site
}

// site is an operation in the source. The compiler is given its index in the place of a line number, so
// a hook or an error can find it.
type site struct {
	line     int
	callee   name
	operands []name
	literal  glua.LValue // of constantHook
	table    *shape      // of tableHook
}

// name says where a value comes from, for errors: local 'x', field 'y'. It is zero for other values.
type name struct{ kind, text string }

func (s *site) operand(i int) name {
	if i >= len(s.operands) {
		return name{}
	}
	return s.operands[i]
}

func position(line int) string { return fmt.Sprintf("%s:%d: ", ChunkName, line) }

// rejection is the panic that ends compiling.
type rejection struct{ error }

func reject(line int, format string, args ...any) {
	panic(rejection{errors.New(position(line) + fmt.Sprintf(format, args...))})
}

// Compile compiles a script, in time and memory that are linear in its length.
func Compile(source string) (c *Chunk, err error) {
	defer func() {
		switch thrown := recover().(type) {
		case nil:
		case rejection:
			err = thrown.error
		default: // no source may end the process
			err = fmt.Errorf("%s: %v", ChunkName, thrown)
		}
	}()
	text, methodLines := normalize(source)
	block, err := parse.Parse(strings.NewReader(text), ChunkName)
	if e, ok := errors.AsType[*parse.Error](err); ok {
		if e.Pos.Line == parse.EOF {
			e.Pos.Line = 1 + strings.Count(source, "\n")
			e.Token = tokenEnd
		}
		(&lexer{line: e.Pos.Line}).failNear(e.Token, "syntax error")
	} else if err != nil {
		return nil, err
	}
	r := newRewriter(methodLines)
	proto, err := glua.Compile(r.block(block), ChunkName)
	if e, ok := errors.AsType[*glua.CompileError](err); ok {
		return nil, fmt.Errorf("%s: function or expression too complex: %s", ChunkName, e.Message)
	}
	const perByte, perSite, perFunction = 16, 160, 16 << 10 // the compiler allocates generously for each function
	return &Chunk{perByte*len(source) + perSite*len(r.sites) + perFunction*(1+r.functions), proto, r.sites}, err
}

const (
	maxLevels = 198  // of nested blocks and brackets, as in Redis
	maxDepth  = 1000 // of the syntax tree, which also grows with each elseif and each operator of a chain
)

// normalizer writes the tokens of a script so that gopher-lua reads what Lua 5.1 would, on the same lines.
// It rejects what only gopher-lua accepts, and what would make the parser's stack deep.
type normalizer struct {
	lexer
	out     []byte
	written int    // the line that out has reached
	last    string // kind of the token before
	pending []int  // for each open block or bracket, the operators that wait for their right operand
	depth   int    // the sum of pending
	header  bool   // between function and the end of its parameters
	locals  bool   // in the names after local
	callee  bool   // the tokens so far may end in something to call
}

// normalize also returns the line of each method call, which the syntax tree lacks.
func normalize(source string) (text string, methodLines []int) {
	n := &normalizer{lexer: lexer{source, 1}, written: 1, last: ";", pending: []int{0}}
	for t := n.scan(); t.kind != tokenEnd; t = n.scan() {
		n.check(t)
		n.nest(t.kind)
		if t.kind == "function" && n.last == "local" {
			// The syntax tree is the same for local f = function, in which f is not yet visible.
			f := n.scan()
			if f.kind != tokenName {
				n.failNear(f.text, "'<name>' expected")
			}
			n.write(escapeGoto(f.text) + " ; " + escapeGoto(f.text) + " =")
		}
		if n.last == ":" && !n.header {
			methodLines = append(methodLines, n.line)
		}
		n.write(spell(t))
		n.last = t.kind
	}
	return string(n.out), methodLines
}

func (n *normalizer) write(text string) {
	for ; n.written < n.line; n.written++ {
		n.out = append(n.out, '\n')
	}
	n.out = append(append(n.out, text...), ' ')
}

func (n *normalizer) check(t token) {
	switch t.kind {
	case ";", ",":
		if n.last == ";" || n.last == "," || n.last == "do" || n.last == "then" || n.last == "else" || n.last == "repeat" {
			n.failNear(t.text, "unexpected symbol")
		}
	case "(":
		if n.callee && n.line != n.written {
			n.failNear(t.text, "ambiguous syntax (function call x new statement)")
		}
	}
	n.locals = t.kind == "local" || n.locals && (t.kind == "," || t.kind == tokenName && n.last != tokenName)
	n.callee = !n.header && !n.locals && (t.kind == tokenName || t.kind == ")" || t.kind == "]")
	n.header = t.kind == "function" || n.header && t.kind != ")"
}

func (n *normalizer) nest(kind string) {
	top := len(n.pending) - 1
	switch kind {
	case "(", "[", "{", "do", "if", "repeat", "function":
		n.pending = append(n.pending, 0)
	case ")", "]", "}", "end", "until":
		n.depth -= n.pending[top]
		n.pending[top] = 0
		if top > 0 {
			n.pending = n.pending[:top]
		}
	case ",", ";", "=", "and", "or", "then", "else", "elseif", "return":
		n.depth -= n.pending[top]
		n.pending[top] = 0
	case "..", "^", "-", "not", "#":
		n.depth++
		n.pending[top]++
	}
	if len(n.pending)-1 > maxLevels || n.depth > maxDepth {
		reject(n.line, "chunk has too many syntax levels")
	}
}

func spell(t token) string {
	switch v := t.value.(type) {
	case float64:
		if math.IsInf(v, 0) {
			return "1e999"
		}
		return strconv.FormatFloat(v, 'g', -1, 64)
	case string:
		b := []byte{'"'}
		for _, c := range []byte(escapeGoto(v)) {
			if c == '"' || c == '\\' || c == '\n' || c == '\r' {
				b = fmt.Appendf(b, `\%03d`, c)
			} else {
				b = append(b, c)
			}
		}
		return string(b) + `"`
	}
	if t.kind == tokenName {
		return escapeGoto(t.text)
	}
	return t.kind
}

// escapeGoto adds an underscore to goto, which is a keyword only for gopher-lua, and to goto_ and so on.
// Strings get it too, because the syntax tree does not tell t.goto from t["goto"].
func escapeGoto(s string) string {
	if strings.TrimRight(s, "_") == "goto" {
		return s + "_"
	}
	return s
}

func unescapeGoto(s string) string {
	if strings.TrimRight(s, "_") == "goto" {
		return s[:len(s)-1]
	}
	return s
}

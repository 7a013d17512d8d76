package lua

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// The kind of any other token is its text.
const (
	tokenName   = "<name>"
	tokenNumber = "<number>"
	tokenString = "<string>"
	tokenEnd    = "<eof>"
)

const nameBytes = digits + "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_"

var (
	keywords = strings.Fields("and break do else elseif end false for function if in local nil not or repeat return then true until while")
	symbols  = strings.Fields("... .. == <= >= ~=") // longer than a byte
)

type token struct {
	kind  string
	text  string // as errors show it
	value Value  // of a number or a string
}

// lexer splits source into tokens by the rules of Lua 5.1.
type lexer struct {
	rest string
	line int
}

func (l *lexer) failNear(text, problem string) {
	const shown = 128
	reject(l.line, "%s near '%s'", problem, CString(text[:min(len(text), shown)]))
}

func (l *lexer) take(n int) string {
	s := l.rest[:n]
	l.rest = l.rest[n:]
	return s
}

// at reports whether the next byte is in set.
func (l *lexer) at(set string) bool { return l.rest != "" && strings.IndexByte(set, l.rest[0]) >= 0 }

// newline skips a line break of one or two bytes, if one is next.
func (l *lexer) newline() {
	if !l.at("\r\n") {
		return
	}
	c := l.take(1)
	if l.at("\r\n") && !l.at(c) {
		l.take(1)
	}
	l.line++
}

func (l *lexer) skipSpace() {
	for {
		switch {
		case l.at("\r\n"):
			l.newline()
		case l.at(spaces):
			l.take(1)
		case strings.HasPrefix(l.rest, "--"):
			l.take(2)
			if l.longBracket() > 0 {
				l.longString("comment")
				continue
			}
			for l.rest != "" && !l.at("\r\n") {
				l.take(1)
			}
		default:
			return
		}
	}
}

func (l *lexer) scan() token {
	l.skipSpace()
	switch {
	case l.rest == "":
		return token{kind: tokenEnd, text: tokenEnd}
	case l.at(digits) || l.at(".") && mantissa(l.rest, digits) > 0:
		return l.number()
	case l.at(nameBytes):
		word := l.take(leading(l.rest, nameBytes))
		if slices.Contains(keywords, word) {
			return token{kind: word, text: word}
		}
		return token{kind: tokenName, text: word}
	case l.at(`"'`):
		return l.quoted()
	case l.longBracket() > 0:
		return l.longString("string")
	case strings.HasPrefix(l.rest, "[="):
		l.failNear(l.rest[:1+leading(l.rest[1:], "=")], "invalid long string delimiter")
	}
	n := 1
	if i := slices.IndexFunc(symbols, func(s string) bool { return strings.HasPrefix(l.rest, s) }); i >= 0 {
		n = len(symbols[i])
	}
	symbol := l.take(n)
	if c := symbol[0]; c < ' ' || c == 0x7f {
		return token{kind: symbol, text: fmt.Sprintf("char(%d)", c)}
	}
	return token{kind: symbol, text: symbol}
}

// number takes all that looks like a part of a numeral, so 1x and 1..2 are errors.
func (l *lexer) number() token {
	source := l.rest
	l.take(leading(l.rest, digits+"."))
	if l.at("eE") {
		l.take(1)
		if l.at("+-") {
			l.take(1)
		}
	}
	l.take(leading(l.rest, nameBytes))
	text := source[:len(source)-len(l.rest)]
	n, ok := parseNumber(text)
	if !ok {
		l.failNear(text, "malformed number")
	}
	return token{tokenNumber, text, n}
}

func (l *lexer) quoted() token {
	quote := l.take(1)
	var b []byte
	for !l.at(quote) {
		switch {
		case l.rest == "":
			l.failNear(tokenEnd, "unfinished string")
		case l.at("\r\n"):
			l.failNear(quote+string(b), "unfinished string")
		case !l.at(`\`):
			b = append(b, l.take(1)...)
		default:
			b = l.escape(b, quote)
		}
	}
	l.take(1)
	return token{tokenString, quote + string(b) + quote, string(b)}
}

// escape appends the byte for which the next escape sequence stands.
func (l *lexer) escape(b []byte, quote string) []byte {
	const letters, controls = "abfnrtv", "\a\b\f\n\r\t\v"
	l.take(1)
	switch {
	case l.rest == "":
		return b
	case l.at("\r\n"):
		l.newline()
		return append(b, '\n')
	case l.at(letters):
		return append(b, controls[strings.Index(letters, l.take(1))])
	case l.at(digits):
		n, err := strconv.ParseUint(l.take(min(leading(l.rest, digits), 3)), 10, 8)
		if err != nil {
			l.failNear(quote+string(b), "escape sequence too large")
		}
		return append(b, byte(n))
	}
	return append(b, l.take(1)...)
}

// longBracket returns the length of the [[ or [==[ that follows, or 0.
func (l *lexer) longBracket() int {
	if rest, ok := strings.CutPrefix(l.rest, "["); ok {
		if n := leading(rest, "="); strings.HasPrefix(rest[n:], "[") {
			return n + 2
		}
	}
	return 0
}

func (l *lexer) longString(what string) token {
	opening := l.take(l.longBracket())
	closing := strings.ReplaceAll(opening, "[", "]")
	l.newline()
	var b []byte
	for !strings.HasPrefix(l.rest, closing) {
		switch {
		case l.rest == "":
			l.failNear(tokenEnd, "unfinished long "+what)
		case opening == "[[" && strings.HasPrefix(l.rest, opening):
			l.failNear("[", "nesting of [[...]] is deprecated")
		case l.at("\r\n"):
			l.newline()
			b = append(b, '\n')
		default:
			b = append(b, l.take(1)...)
		}
	}
	l.take(len(closing))
	return token{tokenString, opening + string(b) + closing, string(b)}
}

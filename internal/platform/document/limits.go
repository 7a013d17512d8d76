package document

import (
	"bytes"
	"fmt"
	"strconv"
)

// Depth returns how deeply lists and objects are nested in JSON. That of a number or a string is 0.
func Depth(b []byte) (deepest int) {
	c := cursor{b: b}
	depth := 0
	for c.peek() != 0 {
		switch c.token()[0] {
		case '[', '{':
			depth++
			deepest = max(deepest, depth)
		case ']', '}':
			depth--
		}
	}
	return deepest
}

// CheckDepth fails if the Depth of b is over limit. It parses only a text that has enough brackets for that.
func CheckDepth(b []byte, limit int) error {
	if len(b) <= 2*limit || bytes.Count(b, []byte("["))+bytes.Count(b, []byte("{")) <= limit {
		return nil
	}
	if depth := Depth(b); depth > limit {
		return fmt.Errorf("lists and objects are nested %d deep, and %d levels are allowed: flatten the value, or pass it as a string", depth, limit)
	}
	return nil
}

// safeDigits is how many decimal digits a float64 always holds.
const safeDigits = 15

// HasLongNumber reports whether b has more digits in a row than a float64 always holds.
func HasLongNumber(b []byte) bool {
	run := 0
	for _, c := range b {
		run++
		if c < '0' || c > '9' {
			run = 0
		}
		if run > safeDigits {
			return true
		}
	}
	return false
}

// rounded returns what becomes of a whole number that a float64 neither holds nor is printed as. For any other token
// it is empty.
func rounded(token []byte) string {
	if len(token) <= safeDigits || token[0] == '"' {
		return ""
	}
	digits, fraction, _ := bytes.Cut(token, []byte("."))
	if len(digits) <= safeDigits || len(bytes.Trim(fraction, "0")) > 0 || bytes.ContainsAny(digits, "eE") {
		return ""
	}
	f, _ := strconv.ParseFloat(string(digits), 64) // what is out of range differs below
	held := strconv.FormatFloat(f, 'f', 0, 64)
	if string(digits) == held || string(digits) == strconv.FormatFloat(f, 'f', -1, 64) {
		return ""
	}
	return held
}

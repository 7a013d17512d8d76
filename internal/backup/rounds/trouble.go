package rounds

import (
	"fmt"
	"strings"
	"unicode"
)

// Trouble is what is wrong with an archive, as its archiver sees it. Each field is empty if all is well.
type Trouble struct {
	Unrestorable string // why the newest state cannot be restored
	Failing      string // what the archiver cannot do and why, as in "store a base: there is no room"
	Gap          string // which earlier moments cannot be restored
}

// A Trouble travels and is stored as one text, which nodes of all releases keep. Those that do not know its clauses
// print it after "the archiver cannot".
const (
	unrestorableClause = "offer a restore: "
	gapClause          = "offer every moment: "
	nextClause         = "; nor "

	maxClause = 400 // characters
	// MaxTrouble bounds the characters of that text.
	MaxTrouble = 3 * (maxClause + 30)
)

// String returns the text for Request.Failing.
func (t Trouble) String() string {
	var clauses []string
	add := func(prefix, text string) {
		if text != "" {
			clauses = append(clauses, fmt.Sprintf("%s%.*s", prefix, maxClause, strings.ReplaceAll(text, nextClause, ", nor ")))
		}
	}
	add("", t.Failing)
	add(unrestorableClause, t.Unrestorable)
	add(gapClause, t.Gap)
	return strings.Join(clauses, nextClause)
}

// ParseTrouble undoes String.
func ParseTrouble(text string) (t Trouble) {
	for clause := range strings.SplitSeq(text, nextClause) {
		if why, ok := strings.CutPrefix(clause, unrestorableClause); ok {
			t.Unrestorable = why
		} else if which, ok := strings.CutPrefix(clause, gapClause); ok {
			t.Gap = which
		} else {
			t.Failing = clause
		}
	}
	return t
}

// Failure is the body of POST /v1/rounds/failed.
type Failure struct {
	Error string `json:"error"` // why the archiver has stored no round
}

// OneLine returns the first characters of text, without control characters.
func OneLine(text string, limit int) string {
	return strings.Join(strings.FieldsFunc(fmt.Sprintf("%.*s", limit, text), unicode.IsControl), " ")
}

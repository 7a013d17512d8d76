package question

import (
	"errors"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// maxDetail keeps an answer with a Problem far below the size of the longest message.
const maxDetail = 16 << 10

// Problem is typed.Problem.
type Problem struct {
	Code     string `json:"code"`
	Status   int    `json:"status"`
	Detail   string `json:"detail"`
	Declared bool   `json:"declared,omitzero"`
}

// ProblemOf returns err, which is not nil, as a Problem.
func ProblemOf(err error) *Problem {
	coded, _ := errors.AsType[*wire.Error](wire.EncodeService(err))
	p := &Problem{Code: coded.Code.String(), Status: coded.Code.HTTPStatus(), Detail: coded.Message}
	if declared, text, ok := coded.Declared(); ok {
		p = &Problem{Code: declared.Code, Status: declared.Status, Detail: text, Declared: true}
	}
	p.Detail = strings.ToValidUTF8(p.Detail[:min(len(p.Detail), maxDetail)], "") // other text could not be stored
	return p
}

// IsRefusal reports whether err is one that its service has declared with a status below 500. The command has then
// decided, and has not failed.
func IsRefusal(err error) bool {
	p := ProblemOf(err)
	return p.Declared && p.Status < 500
}

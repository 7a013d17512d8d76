package tracing

import (
	"cmp"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/fact"
)

// Outcome is how a span has ended.
type Outcome struct {
	Code    wire.Code
	Type    string // the error's code, which its service may have declared; empty if only Code is known
	Message string
	Failed  bool // false for an error that is an answer, such as "not found"
}

// leastFailure is the lowest HTTP status that is not the caller's fault.
const leastFailure = 500

// OutcomeOf returns the outcome for the reply to a request. It does not keep body.
func OutcomeOf(code wire.Code, body []byte) Outcome {
	if code == wire.OK {
		return Outcome{}
	}
	o := Outcome{Code: code, Failed: code.HTTPStatus() >= leastFailure}
	if len(body) == 0 {
		return o
	}
	e := wire.Error{Code: code, Message: string(body[:min(len(body), maxText)])}
	if declared, text, ok := e.Declared(); ok {
		return Outcome{Code: code, Type: declared.Code, Message: text, Failed: declared.Status >= leastFailure}
	}
	o.Type = code.String()
	o.Message = strings.TrimPrefix(e.Message, string(fact.ForEndUser))
	return o
}

// Description is the text of a failed span's status.
func (o *Outcome) Description() string { return cmp.Or(o.Message, o.Code.String()) }

// Attributes yields those that a span gets at its end.
func (o *Outcome) Attributes(yield func(key, value string) bool) {
	yieldSet(yield,
		attribute{"ringcore.code", o.Code.String()},
		attribute{"error.type", o.Type},
		attribute{"ringcore.error", o.Message},
	)
}

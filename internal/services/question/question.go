// Package question is how the answer to a message or a task is written:
//
//	head | `,"value":` or `,"problem":` | JSON | `}`
//
// The asker writes the head, which is the beginning of the command that takes the answer. So the host can answer
// without any code of the service, which may be what is missing or hangs.
// The head travels in the call's header. The package does no I/O.
package question

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/taskcall"
)

// Capability says that all members answer questions.
const Capability = "questions"

// Head returns the head of the answers with a tag. method is a command up to its arguments.
func Head(method []byte, tag string) []byte {
	const key = `{"tag":`
	head := make([]byte, 0, len(method)+len(key)+len(`""`)+len(tag)+len(anyCodec))
	head = append(append(head, method...), key...)
	if strings.ContainsFunc(tag, mayNeedEscape) {
		quoted, _ := json.Marshal(tag) // a string always encodes
		return append(head, quoted...)
	}
	return append(append(append(head, '"'), tag...), '"')
}

func mayNeedEscape(r rune) bool {
	return r < ' ' || r > '~' || r == '"' || r == '\\' || r == '<' || r == '>' || r == '&'
}

// anyCodec ends the head of an asker that also reads values in the codec of the asked method. It is white space, so an
// older release answers with valid JSON.
const anyCodec = " "

// WithAnyCodec returns the head for such an asker.
func WithAnyCodec(head []byte) []byte { return append(head, anyCodec...) }

// TakesAnyCodec reports whether head is from WithAnyCodec.
func TakesAnyCodec(head []byte) bool { return bytes.HasSuffix(head, []byte(anyCodec)) }

// Succeeded returns the answer with a value, which must be JSON.
func Succeeded(head, value []byte) []byte {
	return slices.Concat(head, []byte(`,"value":`), value, []byte(`}`))
}

// Failed returns the answer with an error.
func Failed(head []byte, err error) []byte { return withProblem(head, ProblemOf(err)) }

// TaskFailed is Failed for a task. One that has asked for a later try was not refused, whatever the status of its error.
func TaskFailed(head []byte, err error) []byte {
	p := ProblemOf(err)
	if _, busy := errors.AsType[*taskcall.BusyError](err); busy && IsRefusal(err) {
		p.Status = wire.Unavailable.HTTPStatus()
	}
	return withProblem(head, p)
}

func withProblem(head []byte, p *Problem) []byte {
	problem, _ := json.Marshal(p) // strings and numbers always encode
	return slices.Concat(head, []byte(`,"problem":`), problem, []byte(`}`))
}

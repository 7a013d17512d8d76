// Package question is how a message asks for an answer, and how that is written:
//
//	question: "\x02\x00q" | service u32 | uvarint len, bucket | uvarint len, key | uvarint len, head | rest: the command
//	answer:   head | `,"value":` or `,"problem":` | JSON | `}`
//
// The asker writes the head, which is the beginning of the command that takes the answer. So the host can answer
// without any code of the service, which may be what is missing or hangs.
//
// Only the host unwraps a question, and only in a message. To a vnode, and to an older release, the first bytes read as
// a method name that no author can have. The package does no I/O.
package question

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
)

const (
	// Capability says that all members answer questions.
	Capability = "questions"

	marker = "\x02\x00q"
)

// Asker is where the answer to a question goes.
type Asker struct {
	Service     uint32
	Bucket, Key []byte
	Head        []byte
}

// Wrap makes a question of a command.
func Wrap(from Asker, cmd []byte) []byte {
	b := make([]byte, 0, 16+len(from.Bucket)+len(from.Key)+len(from.Head)+len(cmd))
	b = append(b, marker...)
	b = binary.BigEndian.AppendUint32(b, from.Service)
	b = wire.AppendBytes(b, from.Bucket)
	b = wire.AppendBytes(b, from.Key)
	b = wire.AppendBytes(b, from.Head)
	return append(b, cmd...)
}

// Unwrap undoes Wrap. If body is no question, it returns body and false.
func Unwrap(body []byte) (from Asker, cmd []byte, ok bool) {
	rest, marked := bytes.CutPrefix(body, []byte(marker))
	if !marked || len(rest) < 4 {
		return Asker{}, body, false
	}
	service := binary.BigEndian.Uint32(rest)
	bucket, rest, hasBucket := wire.CutBytes(rest[4:])
	key, rest, hasKey := wire.CutBytes(rest)
	head, cmd, hasHead := wire.CutBytes(rest)
	if !hasBucket || !hasKey || !hasHead || len(key) == 0 {
		return Asker{}, body, false
	}
	return Asker{Service: service, Bucket: bucket, Key: key, Head: head}, cmd, true
}

// Head returns the head of the answers with a tag. method is a command up to its arguments.
func Head(method []byte, tag string) []byte {
	quoted, _ := json.Marshal(tag) // a string always encodes
	return slices.Concat(method, []byte(`{"tag":`), quoted)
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
func Failed(head []byte, err error) []byte {
	problem, _ := json.Marshal(ProblemOf(err)) // strings and numbers always encode
	return slices.Concat(head, []byte(`,"problem":`), problem, []byte(`}`))
}

package replay

import (
	"bytes"
	"encoding/json"
	"reflect"

	"github.com/ringcore/ringcore/internal/services/jsoncodec"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// Arguments encodes the arguments of a step, so that their size can be checked and their digest compared with the
// recorded one. It is nil for a step that takes no arguments.
type Arguments func() []byte

// ArgumentsOf returns the arguments of a method with a codec.
func ArgumentsOf[A any](codec typed.Codec, args A) Arguments {
	return func() []byte {
		b, err := typed.Encode(nil, nil, args, nil) // JSON comes first, since it writes equal values alike
		switch {
		case err == nil:
		case codec != nil:
			b, _ = codec.Marshal(args) // else the step cannot begin, and says why
			return b
		default:
			b, _ = typed.EncodeArguments(nil, args)
		}
		return jsoncodec.WithStableNames(reflect.TypeFor[A](), b)
	}
}

func (a Arguments) encode() []byte {
	if a == nil {
		return nil
	}
	return a()
}

// encodings is how often the same arguments are encoded to find out whether the bytes vary. It is high because a small
// Go map usually yields its entries in the same order.
const encodings = 4 * replays

// vary reports whether the same value has several encodings. gob, protobuf and some marshalers write a map in any order,
// which is no fault of the function.
func (a Arguments) vary() bool {
	first := a.encode()
	return a.anyEncoding(func(b []byte) bool { return !bytes.Equal(b, first) })
}

// canBeThoseOf reports whether these may be the arguments with which s was recorded: one of their encodings has its
// digest.
func (a Arguments) canBeThoseOf(s *record.Step) bool {
	return a.anyEncoding(func(b []byte) bool { return digestOf(s.Target, b) == s.Digest })
}

func (a Arguments) anyEncoding(fits func([]byte) bool) bool {
	for range encodings {
		if fits(a.encode()) {
			return true
		}
	}
	return false
}

// Storable returns v as JSON, and holds (suspends) the run if decoding that would not give v again. replaces is the
// stored value that v takes the place of, or nil. Its fields that T lacks are copied into the result.
func Storable[T any](r *Replay, v T, replaces []byte) json.RawMessage {
	r.CheckNotStopped()
	b, err := typed.Encode(r.Tx, nil, v, replaces)
	r.CheckEncoded(v, err)
	return b
}

// CheckEncoded holds the run if v could not be encoded.
func (r *Replay) CheckEncoded(v any, err error) {
	if err != nil {
		r.Misfit("after %d steps, a %T cannot be stored as JSON: %v", r.Taken, v, err)
	}
}

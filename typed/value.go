package typed

import (
	"fmt"
	"reflect"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/document"
	"github.com/ringcore/ringcore/internal/services/enduser"
	"github.com/ringcore/ringcore/internal/services/jsoncodec"
)

// Every value is encoded by a storing, which then asks what it would read back as. What follows from a loss depends on
// where the value goes:
//
//	a state, an entry                     storing.encode   the write fails
//	an outcome, a deferred call's value   storing.exact    the write fails
//	a caller's arguments                  callBody         the call is not sent
//	a reply, an item                      storing.reply    status warns
//
// An unexported field beside encoded ones may be a cache. Its loss is only a warning, unless the storing is strict.

// Encode encodes v with the codec c, or as JSON if c is nil. It is for libraries that store their users' values inside
// their own records, as package workflow does. It fails if v would not survive encoding and decoding. Data in an
// unexported field also makes Encode fail, whereas [Update] only warns about it.
//
// If v is a changed version of a stored value, pass that value's encoding as replaces; otherwise pass nil. Fields of
// the stored value that T lacks are copied into the result, and by default Encode fails if it cannot preserve such a
// field. Warnings are reported through tx, which may be nil.
//
// Deprecated: Not for authors. It is exported for package workflow.
func Encode[T any](tx *ringcore.Tx, c Codec, v T, replaces []byte) ([]byte, error) {
	return encodeReplacing(tx, storingOf[T](or(c)), v, replaces)
}

func encodeReplacing(tx *ringcore.Tx, values storing, v any, replaces []byte) ([]byte, error) {
	values.strict = true
	b, err := values.exact(tx, v, jsoncodec.MaxDepth)
	if err != nil {
		return nil, err
	}
	if replaces != nil {
		change := values.change(replaces, b)
		moves := jsoncodec.Moves{Written: []jsoncodec.Change{change}}
		location{}.warnOfMoved(tx, moves.LeftBehind(change))
		b, err = values.carry(tx, location{}, b, replaces)
		if err != nil {
			return nil, err
		}
	}
	return jsoncodec.Shorten(values.codec, b), nil
}

// EncodeArguments encodes v as JSON, in the way that the arguments of a message are encoded. Unlike [Encode], it
// accepts a struct that has unexported fields as well as exported ones. The unexported fields may be just a cache, so
// they are left out, with a warning.
//
// Deprecated: Not for authors. It is exported for package workflow.
func EncodeArguments[T any](tx *ringcore.Tx, v T) ([]byte, error) {
	return storingOf[T](JSON{}).outcome(tx, v)
}

// Decode decodes what [Encode] has written, perhaps in another release. unread lists the paths of up to eight parts
// of data that were lost: fields that are set but missing from T, and numbers that were rounded in an interface
// value.
//
// Deprecated: Not for authors. It is exported for package workflow.
func Decode[T any](c Codec, data []byte) (v T, unread []string, err error) {
	if answers, ok := c.(answerCodec); ok {
		c, data = answers.unwrap(data)
	}
	values := storingOf[T](or(c))
	suspect, err := values.shape.Unmarshal(values.codec, data, &v)
	if suspect {
		unread = values.shape.Unread(values.codec, data)
	}
	return v, unread, enduser.Private(err)
}

// encodeAs is Encode for a value of the type t, which replaces none.
func encodeAs(t reflect.Type, c Codec, v any) ([]byte, error) {
	values := newStoring(jsoncodec.ShapeFor(t), or(c))
	values.strict = true
	return values.outcome(nil, v)
}

// outcome encodes the value of an answer. tx may be nil.
func (s storing) outcome(tx *ringcore.Tx, v any) ([]byte, error) {
	b, err := s.exact(tx, v, jsoncodec.MaxDepth)
	return jsoncodec.Shorten(s.codec, b), err
}

// storing reads and writes the values of one type in one codec.
type storing struct {
	shape  *jsoncodec.Shape
	codec  jsoncodec.Codec // nil for JSON
	strict bool            // it refuses to leave out what may be a cache
}

// storingOf returns the storing of T. If c is nil, a [Stored] T chooses the codec.
func storingOf[T any](c Codec) storing { return newStoring(jsoncodec.ShapeOf[T](), c) }

func newStoring(shape *jsoncodec.Shape, c Codec) storing {
	s := storing{shape: shape}
	if c == nil {
		c = s.shape.OwnCodec(storedAs)
	}
	if _, plain := or(c).(JSON); !plain {
		s.codec = c
	}
	return s
}

// marshal encodes v without any check.
func (s storing) marshal(v any) ([]byte, error) {
	b, err := or(s.codec).Marshal(v)
	return b, enduser.Private(err) // it may quote the value
}

// exact encodes v, unless it would not read back or nests deeper than depth.
func (s storing) exact(tx *ringcore.Tx, v any, depth int) ([]byte, error) {
	b, err := s.marshal(v)
	if err != nil {
		return nil, err
	}
	if err := jsoncodec.CheckDepth(s.codec, b, depth); err != nil {
		return nil, s.refusal(err)
	}
	if err := s.verify(tx, location{}, v, b); err != nil {
		return nil, err
	}
	return b, nil
}

// encode returns what to store for v at a location, with the unknown fields of the value that is there.
func (s storing) encode(tx *ringcore.Tx, at location, v any) ([]byte, error) {
	b, err := s.encodeEscaped(tx, at, v)
	return s.shorten(tx, b), err
}

// shorten is jsoncodec.Shorten, unless replicas merge: they compare bytes, also between releases.
func (s storing) shorten(tx *ringcore.Tx, b []byte) []byte {
	if short := jsoncodec.Shorten(s.codec, b); len(short) < len(b) && tx.Exact() {
		return short
	}
	return b
}

// encodeEscaped is encode without shorten.
func (s storing) encodeEscaped(tx *ringcore.Tx, at location, v any) ([]byte, error) {
	b, err := s.marshal(v)
	if err != nil {
		return nil, err
	}
	if err := s.checkReplaced(tx, at); err != nil {
		return nil, err
	}
	if err := s.checkDepth(tx, at, b); err != nil {
		return nil, s.refusal(err)
	}
	if err := s.verify(tx, at, v, b); err != nil {
		return nil, err
	}
	s.noteWritten(tx, at, b)
	if s.shape.Suspected() {
		return s.keep(tx, at, b)
	}
	return b, nil
}

// checkDepth fails if next nests too deep. A value from before there was a limit may stay as deep as it is.
func (s storing) checkDepth(tx *ringcore.Tx, at location, next []byte) error {
	err := jsoncodec.CheckDepth(s.codec, next, jsoncodec.MaxStoredDepth)
	if err == nil {
		return nil
	}
	stored, _ := at.load(tx)
	if _, unreadable := s.unmarshal(stored); unreadable != nil {
		return err
	}
	_, text := jsoncodec.SplitVersion(stored)
	return jsoncodec.CheckDepth(s.codec, next, max(jsoncodec.MaxStoredDepth, document.Depth(text)))
}

// verify fails if b, the encoding of v, has lost data. It warns if v only reads back in another form, or
// without what may be a cache.
func (s storing) verify(tx *ringcore.Tx, at location, v any, b []byte) error {
	switch loss := s.shape.Verify(s.codec, v, b); {
	case loss.Harm == jsoncodec.Intact:
	case loss.Harm == jsoncodec.Altered, loss.Harm == jsoncodec.Omitted && !s.strict:
		s.warnOfChange(tx, at, "stored", loss)
	default:
		return s.refusal(loss)
	}
	return nil
}

func (s storing) refusal(why any) error {
	return Permanent(ringcore.Errorf(wire.ServiceError, "a %.200s is not stored: %v", s.shape.Type(), why))
}

// reply encodes a reply or an item. A loss is a warning, since nothing that is stored suffers from it.
func (s storing) reply(tx *ringcore.Tx, v any) ([]byte, error) {
	b, err := s.marshal(v)
	if err != nil {
		return nil, err
	}
	if loss := s.shape.VerifySent(s.codec, v, b); loss.Harm > jsoncodec.Altered {
		s.warnOfChange(tx, location{}, "returned", loss)
	}
	return b, nil
}

const valueChanged = "value_changed"

func (s storing) warnOfChange(tx *ringcore.Tx, at location, use string, loss jsoncodec.Loss) {
	name := s.shape.Type().String()
	at.warn(tx, valueChanged, loss.Path+" "+name, fmt.Sprintf("in a %s %.200s, %v", use, name, loss))
}

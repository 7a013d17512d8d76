package typed

import (
	"reflect"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/jsoncodec"
)

// withName is a method's name and encoded arguments as they travel.
func withName(name string, args []byte) []byte { return header.Header{}.Call(name, args) }

// storingOfArguments returns the storing of args. A caller that declares them as any says nothing about the type that
// the method reads, so the type of the value counts.
func storingOfArguments(declared reflect.Type, c Codec, args any) storing {
	values := newStoring(jsoncodec.ShapeFor(declared), or(c))
	if args != nil && declared == reflect.TypeFor[any]() && values.writesJSON() {
		values.shape = jsoncodec.ShapeFor(reflect.TypeOf(args))
	}
	return values
}

func (s *storing) writesJSON() bool {
	_, enclosed := s.codec.(jsoncodec.Envelope)
	return s.codec == nil || enclosed
}

// takeEnvelope returns the codec of s if that is an envelope, and leaves plain JSON in its place.
func (s *storing) takeEnvelope() jsoncodec.Envelope {
	envelope, enclosed := s.codec.(jsoncodec.Envelope)
	if enclosed {
		s.codec = nil
	}
	return envelope
}

// callBody is the body of a call that is sent now, to a method of a kind. It fails if the method would get other data.
// The nodes have warned of unexported fields. Only a command fails for a struct of nothing else: the other kinds write nothing.
func callBody[A any](kind string, c Codec, name string, args A) ([]byte, error) {
	var v any = args
	return encodeSent(kind, storingOfArguments(reflect.TypeFor[A](), c, v), name, v)
}

func encodeSent(kind string, values storing, name string, v any) ([]byte, error) {
	envelope := values.takeEnvelope()
	b, err := values.marshal(v)
	if err != nil {
		return nil, unencodable(name, err)
	}
	tolerated := jsoncodec.Dropped
	if kind == command {
		tolerated = jsoncodec.Omitted
	}
	if loss := values.shape.VerifySent(values.codec, v, b); loss.Harm > tolerated {
		return nil, unencodable(name, loss)
	}
	return withName(name, envelope.Enclose(b)), nil
}

// encode is the body of a call that is stored until it runs.
func encode[A any](c Codec, name string, args A) ([]byte, error) {
	return encodeIn(nil, c, name, args)
}

// encodeIn is encode in a command. A failure is also a warning, since the handler may ignore it and commit.
func encodeIn[A any](tx *ringcore.Tx, c Codec, name string, args A) ([]byte, error) {
	var v any = args
	return encodeDeferred(tx, storingOfArguments(reflect.TypeFor[A](), c, v), name, v)
}

func encodeDeferred(tx *ringcore.Tx, values storing, name string, args any) ([]byte, error) {
	envelope := values.takeEnvelope()
	b, err := values.exact(tx, args, jsoncodec.MaxStoredDepth)
	if err != nil {
		location{}.warn(tx, notStored, name, "a deferred call of "+name+" was refused: "+err.Error())
		return nil, unencodable(name, err)
	}
	values.noteSent(tx, b)
	return withName(name, envelope.Enclose(jsoncodec.Shorten(values.codec, b))), nil
}

func unencodable(method string, why any) error {
	return ringcore.Errorf(ringcore.CodeBadRequest, "encode the arguments of %s: %v", method, why)
}

package typed

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/platform/document"
	"github.com/ringcore/ringcore/internal/services/gobtypes"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/index"
	"github.com/ringcore/ringcore/internal/services/jsoncodec"
	"github.com/ringcore/ringcore/internal/services/schema"
)

// memoryPatience is how long a request waits for the memory to decode its arguments. Its partition may be waiting too.
const memoryPatience = time.Second

// parameter is the type of a method's arguments, and how Go callers encode them.
type parameter struct {
	of     reflect.Type
	shape  *document.Shape
	codec  Codec
	isJSON bool
	zero   func() []byte // the zero value in the codec

	doubtsIfStored func() []jsoncodec.Doubt // those that hold only for a deferred call
}

func parameterOf[A any](c Codec) parameter { return newParameter(reflect.TypeFor[A](), c) }

// newParameter is not generic, or a binary would have a copy of it for each method.
func newParameter(t reflect.Type, c Codec) parameter {
	_, isJSON := or(c).(JSON)
	zero := sync.OnceValue(func() []byte { return jsoncodec.ShapeFor(t).Zero(or(c)) })
	doubts := sync.OnceValue(func() []jsoncodec.Doubt { return versionedArguments(t, c) })
	return parameter{of: t, shape: document.ShapeOf(t), codec: or(c), isJSON: isJSON, zero: zero, doubtsIfStored: doubts}
}

// ignored returns the path of an argument that the method runs without, or "". unknown is the first for which the
// type has no field. That one does not count if the type's own marshaler writes it, or if it is retired.
func (p *parameter) ignored(args []byte, unknown string) (path string) {
	if unknown == "" {
		return ""
	}
	shape := jsoncodec.ShapeFor(p.of)
	if !shape.MayComputeFields() && !shape.Retires() {
		return unknown
	}
	defer func() {
		if recover() != nil { // a marshaler need not expect another release's value
			path = unknown
		}
	}()
	if unread := shape.Unread(nil, args); len(unread) > 0 {
		return unread[0]
	}
	return ""
}

func (p *parameter) decode(c Codec, args []byte) (reflect.Value, error) {
	value := reflect.New(p.of)
	if err := c.Unmarshal(args, value.Interface()); err != nil {
		return value.Elem(), badArguments(p.of, err)
	}
	return value.Elem(), nil
}

// badArguments is the error of arguments that do not decode.
func badArguments(of reflect.Type, why error) error {
	if errors.Is(why, jsoncodec.ErrNewer) {
		return why // a deferred call waits for the upgrade
	}
	return ringcore.Errorf(ringcore.CodeBadRequest, "decode a %v: %v", of, why)
}

// request is a call of a method, as it has arrived.
type request struct {
	*Method
	header header.Header
	args   []byte

	// Set by admit.
	unknown  string // the path of an argument that the method lacks
	reserved memory.Reserved
	place    memory.Place
}

// byHTTP reports whether args is an HTTP caller's JSON. The vnode reads that strictly into its own release's type, so it
// refuses an argument that it does not know, even if the node that was asked knows it.
func (r *request) byHTTP() bool { return r.header.Has(header.JSON) }

// acceptedMarks returns what a vnode reads in the header of a kind of call. An end user's name and a return address are
// for the host to read: if they arrive here, a caller has made them up.
func acceptedMarks(kind string) header.Marks {
	switch kind {
	case command:
		return header.Once | header.JSON
	case task:
		return header.OfTask | header.JSON
	case cover:
		return header.Coverage | header.JSON
	}
	return header.JSON
}

// lookUp parses a body, and finds the method that it names. An aggregate travels as a coverage query. The request has its
// header even after an error.
func (m Methods) lookUp(kind string, body []byte) (r request, _ error) {
	if header.MayBeMarked(body) {
		r.header, body = header.Parse(body, acceptedMarks(kind))
	}
	if r.header.Has(header.ByRange | header.ByRecord) {
		kind = aggregate
	}
	name, args, ok := wire.CutBytes(body)
	if !ok {
		return r, ringcore.Errorf(ringcore.CodeBadRequest, "a %s without a name", kind)
	}
	r.args = args
	r.Method = m.named(kind, name)
	if r.Method == nil {
		return r, ringcore.Errorf(wire.NotSupported, "there is no %s %q here: the caller may be of another version", kind, name)
	}
	return r, nil
}

// named returns the method that takes the calls of a name; nil if there is none.
func (m Methods) named(kind string, name []byte) *Method {
	for i := range m {
		if m[i].name == string(name) && m[i].kind == kind {
			return &m[i]
		}
	}
	if string(name) == migrateName {
		return m.migrateMethod(kind)
	}
	if kind == command && string(name) == index.PostMethod {
		return &postMethod
	}
	if kind == command && string(name) == schema.PurgeMethod {
		return m.purgeMethod()
	}
	return m.renamed(kind, string(name))
}

// admit reserves the memory that the decoded arguments will take, and warns of those that will be ignored. release must
// follow, unless it fails.
func (r *request) admit(tx *ringcore.Tx) (err error) {
	weight := 3 * len(r.args) // a guess, for a codec that cannot be looked into
	if r.byHTTP() || r.takes.isJSON {
		if err := document.CheckDepth(r.args, jsoncodec.MaxDepth); err != nil && !tx.Deferred() { // that was checked as it was stored
			return r.refusal(err)
		}
		survey := r.takes.shape.Survey(r.args)
		if survey.Rounded != "" && !r.byHTTP() {
			tx.Warn(r.rounding(survey.Rounded))
		}
		weight = survey.Weight
		r.unknown = survey.Unknown
	} else if gobtypes.Is(r.args) {
		for _, field := range jsoncodec.ShapeFor(r.takes.of).DroppedFromGob(r.args, r.takes.zero()) {
			tx.Warn(r.ignoring(field))
		}
	}
	r.reserved, err = memory.Reserve(context.Background(), weight, memoryPatience)
	if err != nil || r.byHTTP() {
		return err
	}
	if path := r.takes.ignored(r.args, r.unknown); path != "" {
		tx.Warn(r.ignoring(path))
	}
	for _, d := range r.takes.doubtsIfStored() {
		if tx.Deferred() {
			tx.Warn(r.doubting(d))
		}
	}
	return nil
}

// ignoring is the warning of a Go caller's argument that the method lacks.
func (f *Method) ignoring(argument string) ringcore.Warning {
	return ringcore.Warning{
		Kind:    "argument_ignored",
		Subject: f.name + "." + argument,
		Text: fmt.Sprintf("the %s %q ran without the argument %q, which this node's release does not have: "+
			"upgrade all nodes before callers set a new field, and have them stop setting one that was removed", f.kind, f.name, argument),
	}
}

// rounding is the warning of a Go caller's number that the method reads into an interface.
func (f *Method) rounding(argument string) ringcore.Warning {
	text := fmt.Sprintf("the argument %q of the %s %q %s", argument, f.kind, f.name, roundedAdvice)
	return ringcore.Warning{Kind: valueChanged, Subject: f.name + "." + argument, Text: text}
}

// admitCall is admit for a command or a query, which also checks its caller. A command waits until few enough others
// run. A query has done so in its node's pool.
func (r *request) admitCall(tx *ringcore.Tx) error {
	if err := r.checkCaller(tx); err != nil {
		return err
	}
	err := r.admit(tx)
	if err != nil || r.kind == query {
		return err
	}
	r.place, err = memory.TakePlace()
	if err != nil {
		r.release()
	}
	return err
}

func (r *request) release() {
	r.place.Release()
	r.reserved.Release()
}

// call runs a command or a query.
func (r *request) call(tx *ringcore.Tx) ([]byte, error) {
	args, err := r.encoded()
	if err != nil {
		return nil, err
	}
	return r.run(tx, args)
}

// encoded returns the arguments as the method's codec reads them.
func (r *request) encoded() ([]byte, error) {
	if !r.byHTTP() {
		return r.args, nil
	}
	if !r.takes.isJSON || jsoncodec.NoArguments(r.takes.of, r.args) {
		_, args, err := r.transcode()
		return args, err
	}
	if _, err := document.Valid(r.args); err != nil {
		return nil, r.refusal(err)
	}
	if err := r.takes.shape.Check(jsoncodec.FromCaller(r.takes.of, r.args)); err != nil {
		return nil, r.refusal(err)
	}
	return r.args, nil
}

// transcode decodes the JSON of an HTTP caller, and encodes it as a Go caller would.
func (r *request) transcode() (reflect.Value, []byte, error) {
	value, err := jsoncodec.DecodeStrictly(r.takes.of, r.args)
	if err != nil {
		return value, nil, r.refusal(err)
	}
	args, err := r.takes.codec.Marshal(value.Interface())
	if err != nil {
		return value, nil, ringcore.Errorf(ringcore.CodeBadRequest, "encode the arguments of %s: %v", r.name, err)
	}
	return value, args, nil
}

// refusal is the answer to JSON that the method cannot read.
func (f *Method) refusal(cause error) error {
	if errors.Is(cause, document.ErrNoField) {
		cause = fmt.Errorf("%w in the release of the node that runs the method: if the field is new, send it once all nodes are upgraded", cause)
	}
	return wire.Errorf(wire.BadRequest, "the arguments of %s: %v", f.name, cause)
}

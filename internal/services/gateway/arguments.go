package gateway

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/platform/document"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/jsoncodec"
	"github.com/ringcore/ringcore/vnodes"
)

// memoryPatience is how long a call waits for the memory to decode its arguments.
const memoryPatience = 3 * time.Second

// passesJSON reports whether the vnodes of e get the caller's JSON as it is.
func (g *Gateway) passesJSON(e *vnodes.Endpoint) bool {
	return e.JSONBody != nil && g.node.Capability(header.JSONCapability) > 0
}

// encode makes the call of a command, a query or a coverage query.
func (g *Gateway) encode(ctx context.Context, e *vnodes.Endpoint, c *admin.MethodCall, admission *memory.Admission) (call wire.Call, err error) {
	defer contain(&err, wire.Internal, "the encoding of the arguments")
	if c.Once != "" && e.Once == nil {
		return call, wire.Errorf(wire.BadRequest, "the command %s does not support idempotency keys: leave out Idempotency-Key", e.Name)
	}
	call = e.Call
	call.Key = []byte(c.Key)
	call.Body, err = g.body(ctx, e, c, admission)
	if err == nil && c.Once != "" {
		call.Body, err = e.Once(c.Once, call.Body)
	}
	return call, err
}

// body selects the method, and has its arguments.
func (g *Gateway) body(ctx context.Context, e *vnodes.Endpoint, c *admin.MethodCall, admission *memory.Admission) ([]byte, error) {
	text, err := validJSON(e, c.Args)
	if err != nil {
		return nil, err
	}
	weight, err := admit(ctx, e, text, admission)
	if err != nil {
		return nil, err
	}
	passes := g.passesJSON(e)
	if passes && c.Once != "" {
		// Only the vnode judges them: this may repeat a request that has run in another release, with other fields.
		return slices.Concat(e.JSONBody, text), nil
	}
	args, reserved, err := arguments(ctx, e, text, weight)
	if err != nil {
		return nil, err
	}
	defer reserved.Release()
	if passes {
		return slices.Concat(e.JSONBody, text), nil
	}
	var encoded []byte
	if e.Encode != nil {
		encoded, err = e.Encode(args)
	} else {
		encoded, err = jsoncodec.Marshal(args)
	}
	if err != nil {
		return nil, wire.Errorf(wire.BadRequest, "encode the arguments of %s: %v", e.Name, err)
	}
	if len(encoded) > wire.MaxBody { // refused here, also if this node would not have to send them
		return nil, wire.Errorf(wire.TooLarge, "the arguments of %s have %d bytes with all their fields, and %d are allowed", e.Name, len(encoded), wire.MaxBody)
	}
	return slices.Concat(e.Call.Body, encoded), nil
}

// validJSON returns the JSON in a request's arguments; nil if there is only white space.
func validJSON(e *vnodes.Endpoint, text []byte) ([]byte, error) {
	if len(bytes.TrimSpace(text)) == 0 {
		return nil, nil
	}
	text, err := document.Valid(text)
	if err == nil {
		err = document.CheckDepth(text, jsoncodec.MaxDepth)
	}
	if err != nil {
		return nil, badArguments(e, err)
	}
	return text, nil
}

// admit waits until a call with this JSON may enter, and returns the memory that decoding it takes.
func admit(ctx context.Context, e *vnodes.Endpoint, text []byte, admission *memory.Admission) (weight int, _ error) {
	weight = document.ShapeOf(e.Args).Survey(text).Weight
	return weight, admission.Enter(ctx, weight, memoryPatience)
}

// arguments reads valid JSON strictly into the endpoint's type. The caller must release the value's memory.
func arguments(ctx context.Context, e *vnodes.Endpoint, text []byte, weight int) (_ any, _ memory.Reserved, err error) {
	reserved, err := memory.Reserve(ctx, weight, memoryPatience)
	if err != nil {
		return nil, 0, err
	}
	defer func() {
		if err != nil {
			reserved.Release()
		}
	}()
	defer contain(&err, wire.Internal, "the decoding of the arguments")
	args, err := jsoncodec.DecodeStrictly(e.Args, text)
	if err != nil {
		return nil, 0, badArguments(e, err)
	}
	return args.Interface(), reserved, nil
}

func badArguments(e *vnodes.Endpoint, cause error) error {
	return wire.Errorf(wire.BadRequest, "the arguments of %s: %v; valid ones look like %.500s", e.Name, cause, newSchemas().of(e.Args, true).example())
}

// withJSON has the coverage queries of an aggregate carry the caller's JSON in place of the encoded arguments.
func withJSON(cover vnodes.CoverFunc, e *vnodes.Endpoint, text []byte) vnodes.CoverFunc {
	return func(ctx context.Context, body []byte, r wire.Quorum, emit func(vnodes.Item) error) error {
		if head, _, found := bytes.Cut(body, e.Call.Body); found {
			body = slices.Concat(head, e.JSONBody, text)
		}
		return cover(ctx, body, r, emit)
	}
}

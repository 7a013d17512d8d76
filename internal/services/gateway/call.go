package gateway

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"iter"
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/services/jsoncodec"
	"github.com/ringcore/ringcore/internal/services/schedulewatch"
	"github.com/ringcore/ringcore/internal/services/stream"
	"github.com/ringcore/ringcore/vnodes"
)

// maxItems is the most bytes in the reply of a coverage query. It is collected before it is sent, so that the
// status can tell whether it is complete.
const maxItems = 32 << 20

// Call implements admin.Gateway.
func (g *Gateway) Call(ctx context.Context, c *admin.MethodCall) ([]byte, error) {
	e := g.services[c.Service].endpoint(c.Method.Kind, c.Method.Name)
	paged := c.After != "" || c.Limit != 0
	if paged && e.Kind != vnodes.CoverEndpoint {
		return nil, wire.Errorf(wire.BadRequest, "only coverage queries have pages, and %s is none: leave out limit and after", e.Name)
	}
	if e.Kind == vnodes.AggregateEndpoint {
		return g.aggregate(ctx, c, e)
	}
	if e.Name == schedulewatch.RetryCommand && c.Once == "" { // a repeat must get the first reply
		if err := schedulewatch.CheckRetry(ctx, g.node, c.Service, c.Key, c.Args); err != nil {
			return nil, err
		}
	}
	var admission memory.Admission
	defer admission.Leave()
	call, err := g.encode(ctx, e, c, &admission)
	if err != nil {
		return nil, err
	}
	admission.Sent()
	var reply []byte
	unreadable := wire.Internal
	switch e.Kind {
	case vnodes.CommandEndpoint:
		unreadable = wire.Maybe // its writes are there
		reply, err = g.node.Command(ctx, c.Service, call)
	case vnodes.QueryEndpoint:
		reply, err = g.node.Query(ctx, c.Service, call)
	default:
		if paged {
			return g.page(ctx, c, e, &call)
		}
		return g.list(ctx, c.Service, e, &call)
	}
	if err != nil {
		return nil, err
	}
	return decode(e, reply, unreadable)
}

// Follow implements admin.Gateway.
func (g *Gateway) Follow(ctx context.Context, c *admin.MethodCall) iter.Seq2[[]byte, error] {
	if !c.Method.Stream {
		return g.follow(ctx, c)
	}
	at, ok := stream.ParseArgs(c.Args)
	if !ok {
		return g.follow(ctx, c) // which says what is wrong
	}
	return stream.Replies(at, func(at stream.Position) iter.Seq2[[]byte, error] {
		if g.node.Capability(stream.Capability) == 0 {
			at.Seen = ""
		}
		from := *c
		from.Args = at.Args()
		return g.follow(ctx, &from)
	})
}

func (g *Gateway) follow(ctx context.Context, c *admin.MethodCall) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		e := g.services[c.Service].endpoint(c.Method.Kind, c.Method.Name)
		var admission memory.Admission
		defer admission.Leave()
		call, err := g.encode(ctx, e, c, &admission)
		if err != nil {
			yield(nil, err)
			return
		}
		admission.Sent()
		for reply, err := range g.node.FollowReadOnly(ctx, c.Service, call) {
			admission.Leave()
			if err == nil {
				reply, err = decodeFollowed(e, reply)
			}
			if !yield(reply, err) {
				return
			}
		}
	}
}

// decodeFollowed is decode for a reply that thousands of subscribers may get at once. If it is long and JSON already, the
// reader checks it, once for all.
func decodeFollowed(e *vnodes.Endpoint, reply []byte) ([]byte, error) {
	if e.Decode == nil && len(reply) > wire.LongBody {
		return reply, nil
	}
	if e.Decode == nil {
		return decode(e, reply, wire.Internal)
	}
	for {
		place, err := memory.TakePlace()
		if err != nil {
			continue // an error would hide this reply for good; a place becomes free at the latest when it lapses
		}
		text, err := decode(e, bytes.Clone(reply), wire.Internal)
		place.Release()
		return text, err
	}
}

// contain, deferred, turns a panic of a service's code into an error. Subscribers and coverage queries run that code on
// goroutines that net/http does not recover.
func contain(err *error, code wire.Code, what string) {
	if p := recover(); p != nil {
		*err = wire.Errorf(code, "%s panicked: %v", what, p)
	}
}

// decode turns a reply into JSON; unreadable is the code of its failure.
func decode(e *vnodes.Endpoint, reply []byte, unreadable wire.Code) (text []byte, err error) {
	defer contain(&err, unreadable, "the method ran, and the decoding of its reply")
	switch {
	case e.Decode != nil:
		v := reflect.New(e.Reply).Interface()
		if err = e.Decode(reply, v); err == nil {
			text, err = jsoncodec.Marshal(v)
		}
	case len(reply) == 0:
		text = []byte("null")
	case json.Valid(reply):
		text = reply
	default:
		err = json.Unmarshal(reply, new(any)) // for its message
	}
	if err != nil {
		return nil, wire.Errorf(unreadable, "%s ran, and its reply cannot be written as JSON: %v", e.Name, err)
	}
	return text, nil
}

func (g *Gateway) aggregate(ctx context.Context, c *admin.MethodCall, e *vnodes.Endpoint) ([]byte, error) {
	text, err := validJSON(e, c.Args)
	if err != nil {
		return nil, err
	}
	var admission memory.Admission
	defer admission.Leave()
	weight, err := admit(ctx, e, text, &admission)
	if err != nil {
		return nil, err
	}
	args, reserved, err := arguments(ctx, e, text, weight)
	if err != nil {
		return nil, err
	}
	defer reserved.Release()
	admission.Sent()
	cover := g.cover(c.Service)
	if g.passesJSON(e) {
		cover = withJSON(cover, e, text)
	}
	result, err := e.Aggregate(ctx, cover, args)
	if err != nil {
		return nil, err
	}
	text, err = jsoncodec.Marshal(result)
	if err != nil {
		return nil, wire.Errorf(wire.Internal, "the result of %s cannot be written as JSON: %v", e.Name, err)
	}
	return text, nil
}

// cover returns the function that runs a service's coverage queries.
func (g *Gateway) cover(service string) vnodes.CoverFunc {
	return func(ctx context.Context, body []byte, r wire.Quorum, emit func(vnodes.Item) error) error {
		result, err := g.node.Cover(ctx, service, body, dataplane.CoverOptions{R: r}, func(it dataplane.CoverItem) (err error) {
			defer contain(&err, wire.Internal, "the handling of an item")
			return emit(it.Item)
		})
		if err == nil && !result.Complete {
			return wire.Errorf(wire.Unavailable, "partitions %v of service %s could not be read: %s", result.Missing, service, result.Cause)
		}
		return err
	}
}

// list runs a coverage query, and returns its items in the order of their keys.
func (g *Gateway) list(ctx context.Context, service string, e *vnodes.Endpoint, call *wire.Call) ([]byte, error) {
	const overhead = 64 // of an item, in memory and in JSON
	account := memory.NewAccount(g.budget)
	defer account.Release()
	items := []admin.MethodItem{}
	size := 0
	err := g.cover(service)(ctx, call.Body, call.Quorum, func(it vnodes.Item) error {
		value, err := decode(e, it.Value, wire.Internal)
		if err != nil {
			return err
		}
		n := len(it.Key) + len(value) + overhead
		size += n
		if size > maxItems {
			return wire.Errorf(wire.TooLarge, "the reply of %s exceeds %d MiB: narrow it by its arguments, or read it in pages with ?limit=100", e.Name, maxItems>>20)
		}
		items = append(items, admin.MethodItem{Key: string(it.Key), Value: bytes.Clone(value)})
		return account.Grow(2 * n)
	})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(items, func(a, b admin.MethodItem) int { return strings.Compare(a.Key, b.Key) })
	return encodeItems(items)
}

// encodeItems returns items as JSON. It changes those whose keys are not UTF-8.
func encodeItems(items []admin.MethodItem) ([]byte, error) {
	for i := range items {
		if it := &items[i]; !utf8.ValidString(it.Key) {
			it.Key = base64.StdEncoding.EncodeToString([]byte(it.Key))
			it.Encoding = "base64"
		}
	}
	return json.Marshal(items)
}

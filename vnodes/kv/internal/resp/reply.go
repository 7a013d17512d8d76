package resp

import (
	"fmt"
	"net/http"
	"strconv"

	"github.com/tidwall/redcon"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/platform/fact"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/internal/caller"
	"github.com/ringcore/ringcore/vnodes/kv/internal/engine"
	"github.com/ringcore/ringcore/vnodes/kv/internal/script"
)

// reply is an answer in the making, in the version of the protocol that the
// connection speaks.
type reply struct {
	b     []byte
	proto int // 2 or 3
}

func (r *reply) ok()            { r.b = redcon.AppendOK(r.b) }
func (r *reply) text(s string)  { r.b = redcon.AppendString(r.b, s) }
func (r *reply) bulk(b []byte)  { r.b = redcon.AppendBulk(r.b, b) }
func (r *reply) int(n int64)    { r.b = redcon.AppendInt(r.b, n) }
func (r *reply) array(n int)    { r.b = redcon.AppendArray(r.b, n) }
func (r *reply) error(s string) { r.b = redcon.AppendError(r.b, s) }

// word appends a bulk string for each of words.
func (r *reply) word(words ...string) {
	for _, w := range words {
		r.b = redcon.AppendBulkString(r.b, w)
	}
}

// flag is 1 or 0.
func (r *reply) flag(b bool) {
	if b {
		r.int(1)
	} else {
		r.int(0)
	}
}

// null stands for what is not there.
func (r *reply) null() {
	if r.proto >= 3 {
		r.b = append(r.b, "_\r\n"...)
	} else {
		r.b = redcon.AppendNull(r.b)
	}
}

// pairs begins a map of n keys with their values.
func (r *reply) pairs(n int) {
	if r.proto < 3 {
		r.array(2 * n)
		return
	}
	r.b = append(strconv.AppendInt(append(r.b, '%'), int64(n), 10), '\r', '\n')
}

// nullArray is the reply of a transaction that did not run.
func (r *reply) nullArray() {
	if r.proto >= 3 {
		r.null()
	} else {
		r.array(-1)
	}
}

// encode appends a reply of the engine.
func (r *reply) encode(v codec.Reply) {
	switch v.Kind {
	case codec.ReplyNull:
		r.null()
	case codec.ReplyInt:
		r.int(v.Int)
	case codec.ReplyBulk:
		r.bulk(v.Bytes)
	case codec.ReplyStatus:
		r.text(string(v.Bytes))
	case codec.ReplyError:
		r.error(string(v.Bytes))
	case codec.ReplyArray:
		r.array(len(v.Items))
	case codec.ReplyMap:
		r.pairs(len(v.Items) / 2)
	default:
		r.extended(v)
	}
	for _, item := range v.Items {
		r.encode(item)
	}
}

// encode appends the engine's reply to the call.
func (c *request) encode(v codec.Reply) {
	if c.proto >= 3 {
		v = script.InRESP3(c.args, v)
	}
	c.reply.encode(v)
}

// extended appends a type that only RESP3 has, or what stands for it in RESP2.
func (r *reply) extended(v codec.Reply) {
	const format = len("txt:")
	switch resp3 := r.proto >= 3; {
	case v.Kind == codec.ReplySet && resp3:
		r.b = fmt.Appendf(r.b, "~%d\r\n", len(v.Items))
	case v.Kind == codec.ReplySet:
		r.array(len(v.Items))
	case v.Kind == codec.ReplyBool && resp3:
		r.b = append(r.b, '#', "ft"[v.Int&1], '\r', '\n')
	case v.Kind == codec.ReplyBool:
		r.int(v.Int)
	case v.Kind == codec.ReplyVerbatim && resp3:
		r.b = fmt.Appendf(r.b, "=%d\r\n%s\r\n", len(v.Bytes), v.Bytes)
	case v.Kind == codec.ReplyVerbatim:
		r.bulk(v.Bytes[min(format, len(v.Bytes)):])
	case !resp3:
		r.bulk(v.Bytes)
	case v.Kind == codec.ReplyDouble:
		r.b = fmt.Appendf(r.b, ",%s\r\n", v.Bytes)
	default:
		r.b = fmt.Appendf(r.b, "(%s\r\n", v.Bytes)
	}
}

// fail answers with err. The first word says what to do: some clients send a command again by
// themselves after TRYAGAIN, so that stands only where this does no harm.
func (c *request) fail(err error) {
	c.starved = c.access() == accessRead && memory.Lacking(err)
	c.error(c.failure(err))
}

func (c *request) failure(err error) string {
	code := caller.Code(err)
	status := code.HTTPStatus()
	word := "ERR "
	switch {
	case caller.IsCrossSlot(err):
		return "CROSSSLOT Keys in request don't hash to the same slot: give them the same {tag}"
	case code == wire.Unauthenticated:
		word = "NOAUTH "
	case code == wire.Forbidden:
		word = "NOPERM "
	case fact.ReadOnly.In(err):
		word = "READONLY "
	case code == wire.DiskFull:
		word = "MISCONF " // Redis' word for a server that cannot keep what it is given
	case status != http.StatusServiceUnavailable && status != http.StatusGatewayTimeout:
	case code != wire.Maybe && (c.access()&accessWrite == 0 || !c.several()) && fact.TooFewReplicas.In(err):
	case c.access()&accessWrite != 0 && (mayHaveRun(code) || c.several()):
		word = "MAYBE "
	case c.cmd.name == "exec": // a client would repeat it without its WATCH
	case !c.conn.othersWrite(c):
		word = "TRYAGAIN "
	}
	return word + err.Error()
}

// mayHaveRun reports whether a command that ended with code may have changed something.
func mayHaveRun(code wire.Code) bool {
	return code == wire.Maybe || code == wire.Deadline || code == wire.QuorumNotMet
}

// several reports whether the call is a series of writes: one may fail when others are done.
func (c *request) several() bool {
	return c.access()&accessWhole != 0 || c.cmd.data.Is(engine.PerKey) && len(c.keys()) > 1
}

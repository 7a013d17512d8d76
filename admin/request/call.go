package request

import (
	"net/url"
	"strconv"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// MaxArgs limits the body of a call of a service's method.
const MaxArgs = codec.MaxValue

// CallParams reads the query of such a call. It tolerates no parameter of other routes, since that may be meant as
// an argument.
func CallParams(query string) (args []byte, timeout time.Duration, err error) {
	params, err := url.ParseQuery(query)
	if err != nil {
		return nil, 0, wire.Errorf(wire.BadRequest, "the query cannot be read: %v; percent-encode the JSON in args", err)
	}
	for name, values := range params {
		switch {
		case name != "args" && name != "timeout":
			return nil, 0, wire.Errorf(wire.BadRequest, "there is no parameter %.100q: a call takes args, with all arguments as JSON, and timeout", name)
		case len(values) > 1:
			return nil, 0, wire.Errorf(wire.BadRequest, "the parameter %s is given %d times", name, len(values))
		}
	}
	timeout, err = ParseTimeout(params.Get("timeout"))
	return []byte(params.Get("args")), timeout, err
}

// ParseTimeout reads a duration such as 500ms or 2s, or a number of milliseconds. The empty text is 0.
func ParseTimeout(s string) (time.Duration, error) {
	if s == "" {
		return 0, nil
	}
	d, err := time.ParseDuration(s)
	if ms, atoiErr := strconv.ParseUint(s, 10, 31); atoiErr == nil {
		d = time.Duration(ms) * time.Millisecond
		err = nil
	}
	if err != nil || d <= 0 {
		return 0, wire.Errorf(wire.BadRequest, "%q is no timeout: write a duration as 500ms or 2s, or milliseconds", s)
	}
	return d, nil
}

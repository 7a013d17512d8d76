package admin

import (
	"net/url"
	"strconv"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// takePaging moves the parameters limit and after of a call without a key into c, and returns the rest of the query.
func takePaging(c *MethodCall, query string) (rest string, _ error) {
	if c.Key != "" || query == "" {
		return query, nil
	}
	params, malformed := url.ParseQuery(query)
	if malformed != nil {
		return query, nil // the reader of the other parameters explains it
	}
	if len(params["limit"]) > 1 || len(params["after"]) > 1 {
		return "", wire.Errorf(wire.BadRequest, "the parameter limit or after is given twice: give each once")
	}
	if params.Has("limit") {
		limit, err := strconv.Atoi(params.Get("limit"))
		if err != nil || limit < 1 {
			return "", wire.Errorf(wire.BadRequest, "%.100q is no limit: give the number of items on a page, such as 100", params.Get("limit"))
		}
		c.Limit = limit
	}
	c.After = params.Get("after")
	params.Del("limit")
	params.Del("after")
	return params.Encode(), nil
}

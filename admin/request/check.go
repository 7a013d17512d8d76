package request

import (
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Check rejects parameters and bodies that route, a pattern of the routing table, does not accept.
func Check(r *http.Request, route string) error {
	if route == "GET /livez" || route == "GET /readyz" {
		return nil // probes add parameters of their own, and take a 400 for a dead node
	}
	query, err := url.ParseQuery(r.URL.RawQuery) // r.URL.Query() leaves out what it cannot read
	if err != nil {
		return wire.Errorf(wire.BadRequest, "the query cannot be read: %v; what is no letter or digit is percent-encoded, and an ampersand stands between two parameters", err)
	}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		if err := checkParam(route, name, query[name]); err != nil {
			return err
		}
	}
	for _, p := range Params(route) {
		if p.Needed && !query.Has(p.Name) {
			return wire.Errorf(wire.BadRequest, "%s needs the parameter %s%s", route, p.Name, strings.TrimSuffix(": "+p.About, ": "))
		}
	}
	if r.Method != http.MethodGet && r.Method != http.MethodHead && r.Header.Get("Content-Range") != "" {
		return wire.Errorf(wire.BadRequest, "the body is a part of something, by its Content-Range, and would stand in the place of the whole: send the whole without that header")
	}
	return CheckBody(r, MaxBody(route))
}

// FieldsTooLong reports whether r's header is longer than MaxFields.
func FieldsTooLong(r *http.Request) bool {
	n := 0
	for name, values := range r.Header {
		for _, v := range values {
			n += len(name) + len(v)
		}
	}
	return n > MaxFields
}

// CheckBody rejects a request whose Content-Length exceeds limit.
func CheckBody(r *http.Request, limit int64) error {
	if r.ContentLength > limit {
		return wire.Errorf(wire.TooLarge, "the body has %d bytes, at most %d are allowed", r.ContentLength, limit)
	}
	return nil
}

// Limit returns r's parameter limit, which may be 1 to most, or usual if there is none.
func Limit(r *http.Request, usual, most int) (int, error) {
	text := r.URL.Query().Get("limit")
	if text == "" {
		return usual, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 || n > most {
		return 0, wire.Errorf(wire.BadRequest, "limit is %.40q: it can be 1 to %d", text, most)
	}
	return n, nil
}

func checkParam(route, name string, values []string) error {
	own := Params(route)
	i := slices.IndexFunc(own, func(p Param) bool { return p.Name == name })
	switch {
	case i < 0 && !known(name):
		return unknown(route, name)
	case i < 0:
		return nil
	}
	p := &own[i]
	if !p.Many && slices.ContainsFunc(values, func(v string) bool { return v != values[0] }) {
		return wire.Errorf(wire.BadRequest, "%s is given as %q: which is meant?", name, values)
	}
	if len(p.OneOf) > 0 && !slices.Contains(p.OneOf, values[0]) {
		return wire.Errorf(wire.BadRequest, "%s=%s is not known: it can be %s", name, values[0], strings.Join(p.OneOf, " or "))
	}
	return nil
}

// known reports whether any route shares a parameter of that name.
func known(name string) bool {
	for _, r := range routes {
		if slices.ContainsFunc(r.params, func(p Param) bool { return p.Name == name && !p.Own }) {
			return true
		}
	}
	return false
}

// unknown returns the error for an unknown parameter, with a suggestion and the valid names.
func unknown(route, name string) error {
	own := Params(route)
	if len(own) == 0 {
		return wire.Errorf(wire.BadRequest, "there is no parameter %.100q: %s takes none", name, route)
	}
	names := make([]string, len(own))
	guess := ""
	for i := range own {
		names[i] = own[i].Name
	}
	if p := nearest(name, own); p != nil {
		guess = "did you mean " + p.Name + "?"
		if p.About != "" {
			guess = "did you mean " + p.Name + " (" + p.About + ")?"
		}
		guess += " "
	}
	return wire.Errorf(wire.BadRequest, "there is no parameter %.100q: %s%s takes %s", name, guess, route, strings.Join(names, ", "))
}

// nearest returns the parameter most similar to name; nil if none is close.
func nearest(name string, params []Param) *Param {
	name = strings.ToLower(name)
	best := min(3, len(name)) // at this distance even unrelated words would match
	found := -1
	for i := range params {
		if slices.Contains(params[i].Alike, name) {
			return &params[i]
		}
		if d := distance(name, params[i].Name); d < best {
			best = d
			found = i
		}
	}
	if found < 0 {
		return nil
	}
	return &params[found]
}

// distance returns the Levenshtein distance between a and b.
func distance(a, b string) int {
	row := make([]int, len(b)+1) // row[j] is the distance from a[:i] to b[:j]
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		corner := row[0]
		row[0] = i + 1
		for j := range len(b) {
			change := corner
			if a[i] != b[j] {
				change++
			}
			corner = row[j+1]
			row[j+1] = min(change, corner+1, row[j]+1)
		}
	}
	return row[len(b)]
}

// KVPath is what a path under /v1/kv/ names.
type KVPath struct {
	Bucket, Key string
	HasKey      bool // else it names the whole bucket
}

// ParseKVPath reads r's path. The access check and the handler both use it, so they
// mean the same bucket.
func ParseKVPath(r *http.Request) (KVPath, error) {
	path := r.URL.EscapedPath()
	rest, ok := strings.CutPrefix(path, "/v1/kv/")
	bucket, key, hasKey := strings.Cut(rest, "/")
	if !ok || strings.Contains(key, "/") {
		return KVPath{}, wire.Errorf(wire.BadRequest, "%.200s is no path: there are /v1/kv/{bucket}/{key}, /v1/kv/{bucket} and /v1/ping; a key is one segment, its slashes written %%2F", path)
	}
	bucket, err := url.PathUnescape(bucket)
	if err != nil {
		return KVPath{}, wire.Errorf(wire.BadRequest, "bucket: %v", err)
	}
	if key, err = url.PathUnescape(key); err != nil {
		return KVPath{}, wire.Errorf(wire.BadRequest, "key: %v", err)
	}
	return KVPath{bucket, key, hasKey}, nil
}

// Conditions are a request's If-Match and If-None-Match (RFC 9110 §13). Date conditions are not
// supported, since no response has a Last-Modified time.
type Conditions struct {
	Match     *Tags // nil if there is no such header
	NoneMatch *Tags
}

// Tags is the value of an If-Match or If-None-Match header.
type Tags struct {
	Any  bool // the wildcard *
	List []Tag
}

// Tag is an entity tag.
type Tag struct {
	Text string // without the quotes
	Weak bool
}

// ConditionsOf parses the conditions of r. It also accepts unquoted tags.
func ConditionsOf(r *http.Request) Conditions {
	return Conditions{Match: tags(r.Header.Values("If-Match")), NoneMatch: tags(r.Header.Values("If-None-Match"))}
}

// None reports whether there is no condition.
func (c Conditions) None() bool { return c.Match == nil && c.NoneMatch == nil }

// tags reads a header that may have come in several lines.
func tags(lines []string) *Tags {
	if lines == nil {
		return nil
	}
	t := &Tags{}
	for rest := strings.Join(lines, ","); ; {
		rest = strings.TrimLeft(rest, ", \t")
		if rest == "" {
			break
		}
		var tag Tag
		rest, tag.Weak = strings.CutPrefix(rest, "W/")
		if quoted, ok := strings.CutPrefix(rest, `"`); ok {
			tag.Text, rest, _ = strings.Cut(quoted, `"`)
		} else {
			tag.Text, rest, _ = strings.Cut(rest, ",")
			tag.Text = strings.TrimSpace(tag.Text)
			if tag.Text == "*" {
				t.Any = true
				continue
			}
		}
		t.List = append(t.List, tag)
	}
	if !t.Any && t.List == nil {
		return nil
	}
	return t
}

// has reports whether t matches the resource, whose tags the function is recognizes. Weak tags
// never match in a strong comparison.
func (t *Tags) has(exists, strong bool, is func(tag string) bool) bool {
	if !exists || t.Any {
		return exists
	}
	return slices.ContainsFunc(t.List, func(tag Tag) bool { return !(strong && tag.Weak) && is(tag.Text) })
}

var errUnmet error = &wire.Error{Code: wire.Unmet, Message: "its ETag is none of those in If-Match: it has changed since"}

// Write reports whether the conditions allow a write. The function is reports whether a tag matches
// the current resource, if that exists.
func (c Conditions) Write(exists bool, is func(tag string) bool) bool {
	return (c.Match == nil || c.Match.has(exists, true, is)) && (c.NoneMatch == nil || !c.NoneMatch.has(exists, false, is))
}

// Read evaluates the conditions for a GET or HEAD of an existing resource. It fails if If-Match is
// not met. known means that If-None-Match matched, so the response is 304.
func (c Conditions) Read(is func(tag string) bool) (known bool, err error) {
	if c.Match != nil && !c.Match.has(true, true, is) {
		return false, errUnmet
	}
	return c.NoneMatch != nil && c.NoneMatch.has(true, false, is), nil
}

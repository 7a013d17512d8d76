package request

import (
	"net/http"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
)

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
			if tag.Text = strings.TrimSpace(tag.Text); tag.Text == "*" {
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
	for _, tag := range t.List {
		if !(strong && tag.Weak) && is(tag.Text) {
			return true
		}
	}
	return false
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

package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/admin/problem"
)

// Gateway calls the methods of a node's services with JSON. Its methods must be safe for concurrent use.
type Gateway interface {
	// Describe lists a service's methods. The caller must not change the result.
	Describe(service string) (*ServiceAPI, error)
	// OpenAPI returns the OpenAPI document of a service.
	OpenAPI(service string) ([]byte, error)
	// Call runs a method and returns its reply as JSON.
	Call(ctx context.Context, c *MethodCall) ([]byte, error)
	// Follow yields the present reply of a query as JSON, and then each new one, until ctx ends. It may go on
	// after an error. The caller must not change a reply, and must check a long one.
	Follow(ctx context.Context, c *MethodCall) iter.Seq2[[]byte, error]
}

// ServiceAPI is the answer to GET /v1/services/{service}.
type ServiceAPI struct {
	Name    string       `json:"name"`
	Methods []MethodView `json:"methods"` // empty unless the service is typed, or lists its endpoints
}

// MethodView describes a method of a service.
type MethodView struct {
	Name     string          `json:"name"`
	Kind     string          `json:"kind"`               // command, query, coverage or aggregate
	Internal bool            `json:"internal,omitempty"` // only messages, timers and tasks may call it
	Public   bool            `json:"public,omitempty"`   // end users may call it
	Args     json.RawMessage `json:"args"`               // an example of its arguments, with zero values
	Reply    json.RawMessage `json:"reply"`              // an example of its reply
	Stream   bool            `json:"stream,omitempty"`   // a query that is followed from a position, with an event for each entry
}

// The kinds of methods that are addressed to a key.
const (
	kindCommand = "command"
	kindQuery   = "query"
)

// Keyed reports whether calls of m are addressed to a key.
func (m *MethodView) Keyed() bool { return m.Kind == kindCommand || m.Kind == kindQuery }

// MethodCall is a call of a method that Describe has listed.
type MethodCall struct {
	Service string
	Method  *MethodView
	Key     string
	Args    []byte // JSON, unchecked; empty for the zero value
	Once    string // the idempotency key of a command; may be empty
	After   string // with this cursor or a Limit, a coverage query returns one page
	Limit   int
}

// MethodItem is an item in the reply of a coverage query.
type MethodItem struct {
	Key      string          `json:"key"`
	Value    json.RawMessage `json:"value"`
	Encoding string          `json:"encoding,omitempty"` // base64 if the key is not UTF-8
	Next     string          `json:"next,omitempty"`     // in the last item of a page, if there may be more: the cursor of the next
}

// Find returns the method of that name and of the first kind that has one. An internal method is returned only if
// there is no other. Without kinds, any will do.
func (s *ServiceAPI) Find(name string, kinds ...string) (found *MethodView) {
	if len(kinds) == 0 {
		kinds = []string{kindCommand, kindQuery, "coverage", "aggregate"}
	}
	for _, kind := range kinds {
		for i := range s.Methods {
			if m := &s.Methods[i]; m.Name == name && m.Kind == kind && (found == nil || found.Internal) {
				found = m
			}
		}
	}
	return found
}

// NoMethod is the error for a method that s lacks.
func (s *ServiceAPI) NoMethod(name string) error {
	var names []string
	for _, m := range s.Methods {
		if !m.Internal && !slices.Contains(names, m.Name) {
			names = append(names, m.Name)
		}
	}
	has := "it has " + strings.Join(names, ", ")
	if len(s.Methods) == 0 {
		has = "it lists none, so only Go programs can call it; write it with package typed, or implement vnodes.Describer"
	}
	return &problem.Refusal{Code: problem.UnknownMethod, Detail: fmt.Sprintf("service %s has no method %.100q: %s", s.Name, name, has)}
}

// serviceRoutes describe services. The lines without a handler are for the index page; see serveCall.
func (a *api) serviceRoutes() []route {
	return []route{
		{"GET", "/v1/services/{service}", "the methods of a service", answer(func(r *http.Request) (any, error) { return a.describe(r.PathValue("service")) })},
		{"GET", "/v1/services/{service}/" + specName, "the service's own OpenAPI document, made from its Go types", a.getServiceSpec},
		{"POST", "/v1/services/{service}/{method}/{key}", "runs a command or query; the body has its arguments", nil},
		{"GET", "/v1/services/{service}/{method}/{key}", "?args=JSON: runs a query, or follows it", nil},
		{"POST", "/v1/services/{service}/{method}", "?limit=100&after=CURSOR: runs a coverage query, whole or for one page, or an aggregate", nil},
	}
}

// serviceOf is the service in a path of the form /v1/NOUN/{service}, for use before the mux has matched it.
func serviceOf(r *http.Request) string {
	name, _ := url.PathUnescape(strings.Split(r.URL.EscapedPath(), "/")[3]) // an escaped path is well-formed
	return name
}

func (a *api) describe(service string) (*ServiceAPI, error) {
	if a.Gateway == nil {
		return nil, &problem.Refusal{Code: problem.UnknownService, Detail: "this node has no services with methods"}
	}
	return a.Gateway.Describe(service)
}

func (a *api) getServiceSpec(w http.ResponseWriter, r *http.Request) {
	var spec []byte
	s, err := a.describe(r.PathValue("service"))
	if err == nil {
		spec, err = a.Gateway.OpenAPI(s.Name)
	}
	if err == nil {
		spec, err = a.withServer(spec, r)
	}
	writeReply(w, r, spec, err)
}

package gateway

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/vnodes"
)

// Problem is the schema of an error's document; package problem writes it.
type Problem struct {
	Type    string `json:"type"`
	Title   string `json:"title"`
	Status  int    `json:"status"`
	Code    string `json:"code"`
	Detail  string `json:"detail,omitempty"`
	Hint    string `json:"hint,omitempty"`
	Reason  string `json:"reason,omitempty"`
	ErrorID string `json:"error_id,omitempty"`
}

// spec is the OpenAPI document of a service while it is made.
type spec struct {
	*service
	schemas *schemas
	paths   map[string]object
	ids     map[string]bool // of operations
	problem object
}

// OpenAPI implements admin.Gateway.
func (g *Gateway) OpenAPI(name string) ([]byte, error) {
	svc, err := g.service(name)
	if err != nil {
		return nil, err
	}
	s := &spec{service: svc, schemas: newSchemas(), paths: map[string]object{}, ids: map[string]bool{}}
	public := slices.DeleteFunc(slices.Clone(svc.endpoints), func(e vnodes.Endpoint) bool { return e.Internal })
	for i := range public {
		s.schemas.reply(&public[i]) // replies get the plain names of their types
	}
	s.problem = object{
		"description": "An error. Its code is one of the service's own, or of Ringcore.",
		"content":     object{"application/problem+json": media(s.schemas.of(reflect.TypeFor[Problem](), false))},
	}
	for _, kind := range []vnodes.EndpointKind{vnodes.CommandEndpoint, vnodes.QueryEndpoint, vnodes.CoverEndpoint, vnodes.AggregateEndpoint} {
		for i := range public { // in the order in which a POST looks for them
			if public[i].Kind == kind {
				s.add(&public[i])
			}
		}
	}
	components := object{}
	for name, x := range s.schemas.byName {
		components[name] = x.document()
	}
	return json.MarshalIndent(object{
		"openapi":  "3.1.0",
		"info":     object{"title": name, "version": "1", "description": "The service " + name + ". Any node of its cluster answers."},
		"servers":  []object{{"url": "/"}},
		"paths":    s.paths,
		"security": []object{{"token": []any{}}, {}},
		"components": object{
			"schemas":         components,
			"securitySchemes": object{"token": object{"type": "http", "scheme": "bearer"}},
		},
	}, "", " ")
}

// add describes the operations of an endpoint. The most convenient one gets its name.
func (s *spec) add(e *vnodes.Endpoint) {
	path := "/v1/services/" + s.api.Name + "/" + url.PathEscape(e.Name)
	key := parameter("key", "path", "Any bytes.")
	switch {
	case e.Kind == vnodes.CommandEndpoint:
		s.post(path+"/{key}", e, key, parameter("Idempotency-Key", "header", "A repeat with the same value gets the first reply, and does not run again."))
	case e.Kind == vnodes.CoverEndpoint:
		s.post(path, e, parameter("limit", "query", "Asks for a page of 1 to 1000 items."), parameter("after", "query", "The next of the last item of the page before."))
	case e.Kind != vnodes.QueryEndpoint:
		s.post(path, e)
	case takesNothing(e):
		s.operation("get", path+"/{key}", e, key)
	default:
		s.post(path+"/{key}", e, key)
		s.operation("get", path+"/{key}", e, key, parameter("args", "query", "The arguments as JSON."))
	}
}

func (s *spec) post(path string, e *vnodes.Endpoint, params ...object) {
	if s.paths[path]["post"] != nil {
		return // a method of another kind has the name
	}
	op := s.operation("post", path, e, params...)
	if !takesNothing(e) {
		op["requestBody"] = object{"required": true, "content": object{"application/json": media(s.schemas.of(e.Args, true))}}
	}
}

func (s *spec) operation(verb, path string, e *vnodes.Endpoint, params ...object) object {
	reply := object{"description": "The reply.", "content": object{"application/json": media(s.schemas.reply(e))}}
	op := object{
		"operationId": s.freeID(verb, e.Name), "summary": fmt.Sprintf("%s (%s)", e.Name, e.Kind), "tags": []string{s.api.Name},
		"parameters": append(params, parameter("timeout", "query", "For the whole call, as in 2s or 300ms.")),
		"responses":  object{"200": reply, "default": s.problem},
	}
	if e.Kind == vnodes.QueryEndpoint { // not a second media type, which would cost generated clients the reply's type
		op["description"] = "With Accept: text/event-stream the query is followed: each reply is the data of one event."
	}
	if isStream(e) {
		op["description"] = "The next entries after a position. With Accept: text/event-stream each entry is an event with its id, and Last-Event-ID resumes."
	}
	if s.paths[path] == nil {
		s.paths[path] = object{}
	}
	s.paths[path][verb] = op
	return op
}

// freeID names an operation after its method: place_bid becomes placeBid, and then placeBidByGet.
func (s *spec) freeID(verb, method string) string {
	base := cmp.Or(identifier(method), "Call")
	base = strings.ToLower(base[:1]) + base[1:]
	if s.ids[base] {
		base += "By" + identifier(verb)
	}
	id := base
	for n := 2; s.ids[id]; n++ {
		id = fmt.Sprint(base, n)
	}
	s.ids[id] = true
	return id
}

func parameter(name, in, about string) object {
	return object{"name": name, "in": in, "required": in == "path", "description": about, "schema": object{"type": "string"}}
}

func media(x *schema) object { return object{"schema": x.document()} }

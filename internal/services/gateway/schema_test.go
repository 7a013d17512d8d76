package gateway

import (
	"encoding/json"
	"log/slog"
	"maps"
	"math/big"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/platform/document"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
)

type (
	base struct {
		ID     int
		Shared string // ties with other's
		Hidden string `json:"name"`
	}
	other struct {
		Shared string
		Extra  bool
	}
	node struct {
		base
		*Extras
		other
		Name     string          `json:"name"`
		Skipped  int             `json:"-"`
		Big      int64           `json:"big,string"`
		At       time.Time       `json:"at"`
		Addr     netip.Addr      `json:"addr"`
		Data     []byte          `json:"data"`
		Raw      json.RawMessage `json:"raw"`
		Children []*node         `json:"children,omitempty"`
		Tree     tree            `json:"tree"`
	}
	awkward struct {
		Text   string      `json:",string"`
		Flag   *bool       `json:",string"`
		Number json.Number `json:",string"`
		Sum    big.Int
		Level  slog.Level
		Pair   [2]int
		Parts  []awkward
	}
	Extras      struct{ Note uint8 }
	tree        map[string]tree
	page[T any] struct{ Items []T }
)

func TestFieldsAreThoseOfEncodingJSON(t *testing.T) {
	b, err := json.Marshal(node{Extras: &Extras{}, Children: []*node{nil}})
	var written map[string]any
	if err != nil || json.Unmarshal(b, &written) != nil {
		t.Fatal(string(b), err)
	}
	var names []string
	for _, f := range document.Fields(reflect.TypeFor[node]()) {
		names = append(names, f.Name)
	}
	if want := slices.Sorted(maps.Keys(written)); !slices.Equal(slices.Sorted(slices.Values(names)), want) {
		t.Errorf("fields %v, want %v", names, want)
	}
}

func TestSchemasOfTypes(t *testing.T) {
	s := newSchemas()
	s.of(reflect.TypeFor[page[node]](), false)
	s.of(reflect.TypeFor[node](), true)
	if names := slices.Sorted(maps.Keys(s.byName)); !slices.Equal(names, []string{"Node", "NodeInput", "PageNode", "Tree", "TreeInput"}) {
		t.Fatalf("components: %v", names)
	}
	reply, input := s.byName["Node"].document(), s.byName["NodeInput"].document()
	fields := reply["properties"].(object)
	for _, c := range []struct {
		have any
		want string
	}{
		{reply["required"], `["ID","Extra","name","big","at","addr","data","raw","tree"]`},
		{[]any{input["required"], input["additionalProperties"]}, `[null,false]`},
		{fields["Note"], `{"format":"int64","minimum":0,"type":"integer"}`},
		{fields["big"].(object)["type"], `"string"`},
		{fields["at"], `{"format":"date-time","type":"string"}`},
		{fields["addr"], `{"type":"string"}`},
		{fields["data"], `{"format":"byte","type":["string","null"]}`},
		{fields["raw"], `{}`},
		{fields["children"], `{"items":{"anyOf":[{"$ref":"#/components/schemas/Node"},{"type":"null"}]},"type":"array"}`},
		{s.byName["Tree"].document(), `{"additionalProperties":{"$ref":"#/components/schemas/Tree"},"type":["object","null"]}`},
	} {
		if b, _ := json.Marshal(c.have); string(b) != c.want {
			t.Errorf("%s, want %s", b, c.want)
		}
	}
}

func TestRawMessageHasOneNameInEachGo(t *testing.T) {
	if got := newSchemas().of(reflect.TypeFor[page[json.RawMessage]](), false).ref.name; got != "PageRawMessage" {
		t.Errorf("the component is called %s", got)
	}
}

func TestExamplesAreValidArguments(t *testing.T) {
	example := newSchemas().of(reflect.TypeFor[node](), true).example()
	if err := document.Strict(example, new(node)); err != nil {
		t.Errorf("%s: %v", example, err)
	}
	example = newSchemas().of(reflect.TypeFor[awkward](), true).example()
	if err := document.ShapeOf(reflect.TypeFor[awkward]()).Exact(example, new(awkward)); err != nil {
		t.Errorf("%s: %v", example, err)
	}
}

// described is a vnode of bytes that lists its endpoints.
type described struct {
	vnodes.Vnode
	endpoints []vnodes.Endpoint
}

func (d described) Endpoints() []vnodes.Endpoint { return d.endpoints }

func gatewayOf(endpoints ...vnodes.Endpoint) (*Gateway, error) {
	return New(nil, []vnodes.Service{{Name: "s", New: func(ring.Partition) vnodes.Vnode { return described{endpoints: endpoints} }}}, nil)
}

func TestOpenAPIHasEachCallableMethodOnce(t *testing.T) {
	g, err := gatewayOf(
		vnodes.Endpoint{Name: "set value", Kind: vnodes.QueryEndpoint},
		vnodes.Endpoint{Name: "set value", Kind: vnodes.CommandEndpoint},
		vnodes.Endpoint{Name: "get", Kind: vnodes.QueryEndpoint, Args: reflect.TypeFor[struct{}]()},
		vnodes.Endpoint{Name: "get", Kind: vnodes.CoverEndpoint},
		vnodes.Endpoint{Name: "secret", Kind: vnodes.CommandEndpoint, Internal: true},
	)
	if err != nil {
		t.Fatal(err)
	}
	var doc struct {
		Paths map[string]map[string]struct{ OperationID string }
	}
	if b, err := g.OpenAPI("s"); err != nil || json.Unmarshal(b, &doc) != nil {
		t.Fatal(string(b), err)
	}
	want := `{"/v1/services/s/get":{"post":{"OperationID":"getByPost"}},"/v1/services/s/get/{key}":{"get":{"OperationID":"get"}},` +
		`"/v1/services/s/set%20value/{key}":{"get":{"OperationID":"setValueByGet"},"post":{"OperationID":"setValue"}}}`
	if b, _ := json.Marshal(doc.Paths); string(b) != want {
		t.Errorf("paths:\n%s\nwant\n%s", b, want)
	}
}

func TestIncompleteEndpointsAreRefused(t *testing.T) {
	for _, e := range []vnodes.Endpoint{{Name: "x"}, {Name: "x", Kind: vnodes.AggregateEndpoint}} {
		if _, err := gatewayOf(e); err == nil {
			t.Errorf("%+v is accepted", e)
		}
	}
}

// A generated client keeps an integer in the type that its format names.
func TestFormatHoldsEveryValueOfAnInteger(t *testing.T) {
	type hash uint64
	for format, values := range map[string][]any{
		"int64":  {int8(0), int16(0), int32(0), int64(0), 0, uint8(0), uint16(0), uint32(0)},
		"uint64": {uint64(0), uint(0), uintptr(0), hash(0)},
	} {
		for _, v := range values {
			if doc := newSchemas().of(reflect.TypeOf(v), false).document(); doc["format"] != format {
				t.Errorf("%T is described as %v", v, doc)
			}
		}
	}
}

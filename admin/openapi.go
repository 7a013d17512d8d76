package admin

import (
	_ "embed"
	"net/http"
)

// openAPI is the OpenAPI document. `make docs` generates it from the routing table and the types;
// see openapitable_test.go.
//
//go:embed openapi.json
var openAPI []byte

func (a *api) getOpenAPI(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(openAPI) // an error means that the client has gone
}

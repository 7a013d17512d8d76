package admin

import (
	"bytes"
	"compress/gzip"
	_ "embed"
	"io"
	"net/http"

	"github.com/ringcore/ringcore/admin/problem"
)

// packedOpenAPI is openapi.json, compressed since it is in every user's binary. `make docs` generates both files from
// the routing table and the types; see openapitable_test.go.
//
//go:embed openapi.json.gz
var packedOpenAPI []byte

func unpackOpenAPI() ([]byte, error) {
	r, err := gzip.NewReader(bytes.NewReader(packedOpenAPI))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}

func (a *api) getOpenAPI(w http.ResponseWriter, r *http.Request) {
	spec, err := unpackOpenAPI()
	if err == nil {
		spec, err = a.withServer(spec, r)
	}
	if err != nil {
		problem.Write(w, r, err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(spec) // an error means that the client has gone
}

package base

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// A node that has lost its volume is often the first endpoint of the very command that mends it.
func TestOnlyANodeWithoutAClusterIsPassedOver(t *testing.T) {
	second := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer second.Close()
	for _, member := range []bool{false, true} {
		first := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !member || r.URL.Path != "/v1/members" {
				problem.Write(w, r, wire.Errorf(wire.Unavailable, "not now"))
			}
		}))
		defer first.Close()
		c := &APIClient{Endpoints: []string{first.URL, second.URL}, HTTP: first.Client(), Timeout: time.Minute}
		err := c.Post(t.Context(), "/v1/cluster/changes", nil, nil)
		if failed := err != nil; failed != member {
			t.Errorf("the first node is a member: %t; the error is %v", member, err)
		}
	}
}

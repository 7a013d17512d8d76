package sites

import (
	"net/http"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/workflow"
)

func TestStandbyFindsRunsByTheirLabels(t *testing.T) {
	trip := workflow.Workflow[string, bool]{Service: "trips", Name: "trip"}.By(func(w *workflow.Run, customer string) (bool, error) {
		w.Label("customer", customer)
		return true, nil
	})
	cfg := node.Config{Partitions: 8, Services: []ringcore.Service{workflow.Service("trips", trip)}}
	simulate(t, 1, cfg, func(_ *testing.T, a *site) {
		const find = "/v1/services/trips/workflow.find"
		b := a.another(1, cfg)
		a.wantHTTP("POST", "/v1/services/trips/trip/to-rome", `"acme"`, http.StatusOK)
		archiver, importer := pair(a, b)
		defer archiver.stop()
		defer importer.stop()
		b.awaitImported(a)
		b.wantHTTP("POST", find, `{"labels":{"customer":"acme"}}`, http.StatusOK, "to-rome")
		b.wantHTTP("POST", find, `{"labels":{"customer":"other"}}`, http.StatusOK, "[]")
	})
}

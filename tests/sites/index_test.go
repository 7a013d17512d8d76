package sites

import (
	"net/http"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/typed"
)

// The standby's release has an index that its primary's lacks.
func TestIndexIsFilledAfterPromotion(t *testing.T) {
	paint := typed.Command[string, bool]{Service: "cars", Name: "paint"}.By(typed.Update(func(_ *ringcore.Tx, color *string, to string) (bool, error) {
		*color = to
		return true, nil
	}))
	byColor := typed.Index[string]{Service: "cars", Name: "by-color"}.By(func(color string) []typed.Term { return []typed.Term{{Text: color}} })
	release := func(methods ...typed.Method) node.Config {
		return node.Config{Partitions: 8, Services: []ringcore.Service{typed.Service("cars", methods...)}}
	}
	simulate(t, 1, release(paint), func(_ *testing.T, a *site) {
		const red = "/v1/services/cars/by-color/red"
		b := a.another(1, release(paint, byColor))
		time.Sleep(2 * time.Second)
		b.wantHTTP("GET", red, "", http.StatusOK, "[]")
		a.wantHTTP("POST", "/v1/services/cars/paint/mine", `"red"`, http.StatusOK)
		archiver, importer := pair(a, b)
		defer archiver.stop()
		b.wantHTTP("GET", red, "", http.StatusServiceUnavailable, "index_incomplete")
		importer.stop()
		switchOver(a, b)
		time.Sleep(5 * time.Second)
		b.wantHTTP("GET", red, "", http.StatusOK, "mine")
	})
}

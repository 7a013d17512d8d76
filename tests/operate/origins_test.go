package operate

import (
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

func TestPagesOfListedOriginsCallServices(t *testing.T) {
	const app, call = "https://app.example", "/v1/services/bank/deposit/ann"
	story(t, 1, node.Config{HTTPOrigins: []string{app}}, func(t *testing.T, c *testcluster.Cluster) {
		for _, x := range []struct {
			origin, method, path string
			status               int
			allowed              string
		}{
			{app, "OPTIONS", call, 204, app},
			{app, "POST", call, 200, app},
			{app, "POST", "/v1/services/bank/typo/ann", 404, app},
			{app, "PUT", "/v1/kv/b/k", 403, ""},
			{app, "POST", "/v1/parked/bank/drop", 403, ""},
			{"https://other.example", "POST", call, 403, ""},
		} {
			res, body := c.Request(c.Node(0), x.method, x.path, `{"n":1}`, "Origin", x.origin, "Sec-Fetch-Site", "cross-site")
			if allowed := res.Header.Get("Access-Control-Allow-Origin"); res.StatusCode != x.status || allowed != x.allowed {
				t.Errorf("%+v: %d for %q: %s", x, res.StatusCode, allowed, body)
			}
		}
		const asked = "authorization,baggage,sentry-trace,tracestate"
		res, _ := c.Request(c.Node(0), "OPTIONS", call, "", "Origin", app, "Access-Control-Request-Headers", asked)
		if h := res.Header; h.Get("Access-Control-Allow-Credentials") != "true" || !strings.Contains(h.Get("Access-Control-Allow-Headers"), asked) {
			t.Errorf("the answer to a preflight: %v", h)
		}
	}, withBank)
}

func TestOriginsAreChecked(t *testing.T) {
	for origin, valid := range map[string]bool{
		"http://localhost:5173": true, "https://[::1]:80": true,
		"*": false, "null": false, "app.example": false, "https://app.example/": false, "https://App.example": false, "https://app.example:443": false,
	} {
		if err := (node.Config{Dir: t.TempDir(), HTTPOrigins: []string{origin}}).Check(); (err == nil) != valid {
			t.Errorf("%q: %v", origin, err)
		}
	}
}

package embedded

import (
	"cmp"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
)

func send(h http.Handler, method, target, body string, header ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, target, strings.NewReader(body))
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

func TestAllWritesOfOperatorsAreAudited(t *testing.T) {
	simulateShop(t, 1, func(t *testing.T, s *shop) {
		h := s.Node(0).AdminHandler("/", asAdmin)
		for request, want := range map[string]bool{
			"POST /v1/services/shop/order/o 0":         true,
			"POST /v1/services/shop/approve/o 0":       true,
			"POST /v1/services/shop/order.cancel/o {}": true,
			"POST /v1/services/shop/buy/o 1":           true,
			"PUT /v1/kv/b/k milk":                      true,
			"POST /v1/services/shop/stock/o 0":         false,
			"GET /v1/kv/b/k ":                          false,
		} {
			parts := strings.Split(request, " ")
			send(h, parts[0], parts[1], parts[2])
			log := send(h, "GET", "/v1/nodes/"+s.Node(0).Info().Name+"/log", "").Body.String()
			if strings.Contains(log, parts[0]+" "+parts[1]) != want {
				t.Errorf("%s: audited is not %t", request, want)
			}
		}
	})
}

// Some routers redirect /ops/ring/ to /ops/ring, so a redirect back would be a loop.
func TestConsoleWorksWithoutATrailingSlash(t *testing.T) {
	simulateShop(t, 1, func(t *testing.T, s *shop) {
		mounted := s.Node(0).AdminHandler("/ops/ring/", asAdmin)
		for _, h := range []http.Handler{mounted, http.StripPrefix("/ops/ring", mounted)} {
			page := send(h, "GET", "/ops/ring?from=mail", "", "Accept", "text/html")
			links := regexp.MustCompile(`(?:src|href)="\./([^"]+)"`).FindAllStringSubmatch(page.Body.String(), -1)
			if page.Code != http.StatusOK || len(links) == 0 {
				t.Fatalf("status %d, and the links %q", page.Code, links)
			}
			for _, link := range links {
				if w := send(h, "GET", "/ops/"+link[1], ""); w.Code != http.StatusOK {
					t.Errorf("%s: status %d", link[1], w.Code)
				}
			}
			if w := send(h, "GET", "/ops/ring", "", "Accept", "*/*"); w.Code != http.StatusOK {
				t.Errorf("the list of paths: status %d", w.Code)
			}
		}
	})
}

// Over plain HTTP a browser sends no Sec-Fetch-Site, so Origin is compared with Host.
func TestWritesPassAProxyThatChangesTheHost(t *testing.T) {
	simulateShop(t, 1, func(t *testing.T, s *shop) {
		public := s.Node(0).PublicHandler(func(*http.Request) (string, error) { return "ann", nil })
		for name, tt := range map[string]struct {
			host    string
			header  []string
			refused bool
		}{
			"without the port":       {},
			"in X-Forwarded-Host":    {host: "127.0.0.1:8080", header: []string{"X-Forwarded-Host", "shop.example:8000"}},
			"a form":                 {header: []string{"Content-Type", "text/plain; application/json"}, refused: true},
			"no type":                {header: []string{"Content-Type", ""}, refused: true},
			"another host":           {host: "bank.example", refused: true},
			"another port":           {host: "shop.example:9000", refused: true},
			"no proxy":               {header: []string{"X-Forwarded-For", ""}, refused: true},
			"the browser knows more": {header: []string{"Sec-Fetch-Site", "same-site"}, refused: true},
		} {
			header := []string{"Origin", "http://shop.example:8000", "X-Forwarded-For", "192.0.2.1", "Content-Type", "application/json"}
			header = append(header, tt.header...)
			for _, h := range []http.Handler{s.Node(0).AdminHandler("/", asAdmin), public} {
				w := send(h, "POST", "http://"+cmp.Or(tt.host, "shop.example")+"/v1/services/shop/buy/k", "1", header...)
				if (w.Code == http.StatusForbidden) != tt.refused {
					t.Errorf("%s: status %d", name, w.Code)
				}
			}
		}
	})
}

package console_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringcore/ringcore"
)

// TestConsoleMounted uses the console in a program's server, whose middleware redirects to its own log-in page.
func TestConsoleMounted(t *testing.T) {
	needBrowser(t)
	t.Parallel()
	n := openNode(t, ringcore.Config{Name: "n1", Partitions: 8, HTTPAddr: "off"})
	put(t, n, "carts", "c/1", "milk")
	var loggedOut atomic.Bool
	mounted := n.AdminHandler("/ops/ring/", func(*http.Request) (string, string, error) { return "ann", "admin", nil })
	mux := http.NewServeMux()
	mux.HandleFunc("/login", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "<h1>Log in to the shop</h1>") })
	mux.HandleFunc("/ops/ring/", func(w http.ResponseWriter, r *http.Request) {
		if loggedOut.Load() {
			http.Redirect(w, r, "/login", http.StatusFound)
			return
		}
		mounted.ServeHTTP(w, r)
	})
	srv := httptest.NewServer(mux)
	t.Cleanup(srv.Close)

	p := openBrowser(t).open(t, srv.URL+"/ops/ring")
	p.has(".account", "ann")
	p.count(".account button", 0)
	linksStayInside := `[...document.links].every(a => a.href.startsWith(` + js(srv.URL+"/ops/ring/") + `))`
	for _, x := range pages {
		p.visit(x.path)
		p.until(x.path+" links below the prefix", linksStayInside)
		p.quiet(x.path)
	}
	p.visit("data?bucket=carts&key=c%2F1")
	edit(p, "bread")
	stored(t, n, "carts", "c/1", "bread")
	p.until("the download is below the prefix", linksStayInside)
	p.visit("logs")
	p.eval(`import("./console/api.js").then(api => api.put("/v1/buckets/b", {siblings: true}))`, nil)
	p.shows("user=ann") // by an event stream

	loggedOut.Store(true)
	p.shows("Log in to the shop")
}

func TestConsoleMountedInARouterThatRemovesSlashes(t *testing.T) {
	needBrowser(t)
	t.Parallel()
	n := openNode(t, ringcore.Config{Name: "n1", Partitions: 8, HTTPAddr: "off"})
	put(t, n, "carts", "c1", "milk")
	mounted := n.AdminHandler("/ops/", func(*http.Request) (string, string, error) { return "ann", "admin", nil })
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if short, cut := strings.CutSuffix(r.URL.Path, "/"); cut {
			http.Redirect(w, r, short, http.StatusMovedPermanently)
			return
		}
		mounted.ServeHTTP(w, r)
	}))
	t.Cleanup(srv.Close)

	p := openBrowser(t).open(t, srv.URL+"/ops/")
	p.has(".account", "ann")
	p.visit("data?bucket=carts&key=c1")
	edit(p, "bread")
	stored(t, n, "carts", "c1", "bread")
	p.quiet("data")
}

package ringcore_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/certs"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/workflow"
)

var review = workflow.Workflow[string, int]{Service: "reviews", Name: "review"}

// reviews has a workflow that waits for the signal of that name.
func reviews(signal string) []ringcore.Service {
	verdict := workflow.Signal[int]{Service: "reviews", Name: signal}
	wait := func(w *workflow.Run, _ string) (int, error) { return verdict.Next(w).Wait() }
	return []ringcore.Service{workflow.Service("reviews", verdict, review.By(wait))}
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// openEmbedded opens a node as a program with its own server does.
func openEmbedded(t *testing.T, cfg ringcore.Config) *ringcore.Node {
	t.Helper()
	cfg.Dir, cfg.Name, cfg.Partitions, cfg.OneMachine = testenv.TempDir(t), "n1", 8, true
	cfg.Addr, cfg.HTTPAddr, cfg.RESPAddr = "127.0.0.1:0", "off", "off"
	cfg.Services = reviews("verdict")
	cfg.Logger = slog.New(slog.NewTextHandler(io.Discard, nil))
	n, err := ringcore.Open(t.Context(), cfg)
	noError(t, err)
	t.Cleanup(func() { n.Close() })
	noError(t, n.Ready(t.Context()))
	return n
}

func asAdmin(*http.Request) (user, role string, err error) { return "ann", "admin", nil }

func byHeaders(r *http.Request) (user, role string, err error) {
	if r.FormValue("outage") != "" {
		return "ann", "admin", ringcore.ErrUnavailable
	}
	return r.Header.Get("User"), r.Header.Get("Role"), nil
}

// wantAnswer sends "METHOD PATH BODY" to h, and checks the status and a part of the answer.
func wantAnswer(t *testing.T, h http.Handler, request string, status int, text string, header ...string) *httptest.ResponseRecorder {
	t.Helper()
	parts := append(strings.SplitN(request, " ", 3), "")
	r := httptest.NewRequest(parts[0], parts[1], strings.NewReader(parts[2]))
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	if w.Code != status || !strings.Contains(w.Body.String(), text) {
		t.Errorf("%s %v: %d %.300s, want %d with %q", request, header, w.Code, w.Body, status, text)
	}
	return w
}

func TestConsoleAndAPIWorkUnderAnyPrefix(t *testing.T) {
	t.Parallel()
	n := openEmbedded(t, ringcore.Config{})
	plain := admin.Handler(n.Admin(), n.KV().HTTPHandler(), admin.Options{})
	for _, prefix := range []string{"", "/ops/ringcore", "/console", "/v1"} {
		mounted := n.AdminHandler(prefix+"/", asAdmin)
		for name, h := range map[string]http.Handler{
			"as it is":                mounted,
			"named without slashes":   n.AdminHandler(strings.Trim(prefix, "/"), asAdmin),
			"stripped":                http.StripPrefix(prefix, mounted),
			"stripped with the slash": http.StripPrefix(prefix+"/", mounted),
			"admin.Handler":           http.StripPrefix(prefix, plain),
		} {
			t.Run(name+prefix, func(t *testing.T) { checkMounted(t, h, prefix) })
		}
	}
	checkMounted(t, http.StripPrefix("/app", n.AdminHandler("/ops", asAdmin)), "/app/ops")
	for _, h := range []http.Handler{n.AdminHandler("/a/b/", asAdmin), http.StripPrefix("/a/b", plain)} {
		if to := wantAnswer(t, h, "GET /a/b?from=mail", 307, "").Header().Get("Location"); to != "./b/?from=mail" {
			t.Errorf("the prefix without a slash leads to %q", to)
		}
	}
}

func checkMounted(t *testing.T, h http.Handler, prefix string) {
	for path, status := range map[string]int{"/": 200, "/nothing": 404, "/no/such%2Fpage/": 404} {
		page := wantAnswer(t, h, "GET "+prefix+path, status, "style.css", "Accept", "text/html")
		base, err := url.Parse(prefix + path)
		noError(t, err)
		for _, link := range regexp.MustCompile(`(?:src|href)="([^"]+)"`).FindAllStringSubmatch(page.Body.String(), -1) {
			to, err := base.Parse(link[1])
			noError(t, err)
			if !strings.HasPrefix(to.Path, prefix+"/") {
				t.Errorf("%s links to %s", base, to)
			}
			wantAnswer(t, h, "GET "+to.Path, 200, "")
		}
	}
	wantAnswer(t, h, "POST "+prefix+`/v1/services/reviews/review/a%2Fb "draft"`, 200, "")
	wantAnswer(t, h, "GET "+prefix+"/v1/services/reviews/review.status/a%2Fb", 200, "running")
	wantAnswer(t, h, "GET "+prefix+"/v1/activity/reviews", 200, "")
	wantAnswer(t, h, "PUT "+prefix+"/v1/kv/b/a%2Fb milk", 204, "")
	wantAnswer(t, h, "GET "+prefix+"/v1/kv/b?list=keys", 200, `"a/b"`)
	wantAnswer(t, h, "GET "+prefix+"/v1/ring/", 404, "ask for "+prefix+"/v1/ring")
	if to := wantAnswer(t, h, "GET "+prefix+"/v1//ring", 307, "").Header().Get("Location"); to != prefix+"/v1/ring" {
		t.Errorf("a doubled slash leads to %q", to)
	}
	if prefix != "" {
		server := fmt.Sprintf(`"servers":[{"url":%q}]`, prefix)
		wantAnswer(t, h, "GET "+prefix+"/v1/openapi.json", 200, server)
		wantAnswer(t, h, "GET "+prefix+"/v1/services/reviews/openapi.json", 200, server)
	}
}

func TestAdminHandlerBehindTheProgramsLogin(t *testing.T) {
	t.Parallel()
	n := openEmbedded(t, ringcore.Config{})
	h := n.AdminHandler("/ops/", byHeaders)
	as := func(role string, more ...string) []string { return append(more, "User", "ann", "Role", role) }
	for _, path := range []string{"/", "/console/app.js", "/readyz", "/metrics", "/v1/events", "/v1/kv/b/k", "/nothing"} {
		wantAnswer(t, h, "GET /ops"+path, 401, "log in", "Accept", "text/html", "Role", "admin")
		wantAnswer(t, h, "GET /ops"+path, 403, "needs read, write or admin", as("")...)
		wantAnswer(t, h, "GET /ops"+path, 403, "customer", as("customer")...)
		wantAnswer(t, n.AdminHandler("/ops/", nil), "GET /ops"+path, 403, "CertsDir")
	}
	wantAnswer(t, h, "GET /ops/v1/ring?outage=1", 503, "")

	const start, change = `POST /ops/v1/services/reviews/review/r1 "draft"`, `POST /ops/v1/transfers/limits {"in":3}`
	wantAnswer(t, h, start, 403, "role write", as("read")...)
	wantAnswer(t, h, start, 200, "", as("write", "Content-Type", "application/x-www-form-urlencoded")...)
	wantAnswer(t, h, change, 403, "role admin", as("write")...)
	wantAnswer(t, h, change, 403, "another site", as("admin", "Sec-Fetch-Site", "same-site")...)
	wantAnswer(t, h, change, 403, "another site", as("admin", "Origin", "http://other.example")...)
	wantAnswer(t, h, change, 200, "", as("admin", "Origin", "http://example.com")...) // as through a proxy
	wantAnswer(t, h, "GET /ops/v1/nodes/n1/log", 200, "audit: change", as("admin")...)
	wantAnswer(t, h, "GET /ops/debug/pprof/cmdline", 404, "", as("admin")...)
	session := wantAnswer(t, h, "POST /ops/v1/session", 200, "external", as("read", "Authorization", "Bearer theirs")...)
	if session.Header().Get("Set-Cookie") != "" {
		t.Error("the program's user gets a cookie of ours")
	}
	if wantAnswer(t, h, "GET /ops/metrics", 200, "", as("read")...).Header().Get("Cache-Control") != "no-store" {
		t.Error("a shared cache may keep the metrics")
	}

	noError(t, n.Close()) // the program's server may outlive its node
	wantAnswer(t, h, start, 503, "", as("admin")...)
	wantAnswer(t, h, "GET /ops/readyz", 503, "", as("admin")...)
	wantAnswer(t, h, "GET /ops/metrics", 200, "", as("admin")...)
}

func TestAdminHandlerBehindTheClustersTokens(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	noError(t, certs.Init(dir))
	noError(t, certs.IssueNode(dir, dir, []string{"127.0.0.1"}, 0))
	n := openEmbedded(t, ringcore.Config{CertsDir: dir, Insecure: true, HTTPHosts: []string{"example.com"}})
	viewer, err := n.Admin().AddUser(t.Context(), admin.UserRequest{Name: "viewer", Role: "read"})
	noError(t, err)
	h := n.AdminHandler("/ops/", nil)

	wantAnswer(t, h, "GET /ops/", 200, "app.js", "Accept", "text/html") // the log-in form
	wantAnswer(t, h, "GET /ops/v1/ring", 401, "")
	foreign := &x509.Certificate{Subject: pkix.Name{CommonName: "eve", OrganizationalUnit: []string{"admin"}}, NotAfter: time.Now().Add(time.Hour)}
	wantAnswer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.TLS = &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{foreign}}}
		h.ServeHTTP(w, r)
	}), "GET /ops/v1/ring", 401, "")

	login := wantAnswer(t, h, "POST /ops/v1/session", 200, "viewer", "Authorization", "Bearer "+viewer.Token)
	cookie, _, _ := strings.Cut(login.Header().Get("Set-Cookie"), ";")
	wantAnswer(t, h, "GET /ops/v1/ring", 200, "", "Cookie", cookie)
	wantAnswer(t, h, "GET http://other.example/ops/v1/ring", 403, "does not answer to the name", "Cookie", cookie)
	wantAnswer(t, h, "PUT /ops/v1/kv/b/k milk", 403, "role write", "Cookie", cookie)
	wantAnswer(t, n.AdminHandler("/ops/", byHeaders), "GET /ops/v1/ring", 401, "", "Authorization", "Bearer "+viewer.Token)
	wantAnswer(t, h, "DELETE /ops/v1/session", 204, "", "Cookie", cookie)
	wantAnswer(t, h, "GET /ops/v1/ring", 401, "", "Cookie", cookie)
}

func TestEventStreamsEndWithTheProgramsServer(t *testing.T) {
	t.Parallel()
	n := openEmbedded(t, ringcore.Config{})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, h := range []http.Handler{n.AdminHandler("/", asAdmin), admin.Handler(n.Admin(), nil, admin.Options{})} {
		srv := httptest.NewServer(h)
		defer srv.Close()
		res, err := srv.Client().Get(srv.URL + "/v1/events")
		noError(t, err)
		defer res.Body.Close()
		if res.StatusCode != http.StatusOK {
			t.Fatal(res.Status)
		}
		noError(t, srv.Config.Shutdown(ctx))
	}
}

package console_test

import (
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/certs"
)

// TestConsoleLogin logs in to a secure node, uses it, logs out, and is logged out by a removal.
func TestConsoleLogin(t *testing.T) {
	needBrowser(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	must(certs.Init(dir))
	must(certs.IssueNode(dir, dir, []string{"127.0.0.1"}, 0))
	n := openNode(t, ringcore.Config{Name: "n1", CertsDir: dir, Partitions: 8})
	ops, err := n.Admin().AddUser(t.Context(), admin.UserRequest{Name: "ops", Role: "admin"})
	must(err)
	viewer, err := n.Admin().AddUser(t.Context(), admin.UserRequest{Name: "viewer", Role: "read"})
	must(err)

	p := openBrowser(t).open(t, "about:blank")
	p.do("Security.setIgnoreCertificateErrors", map[string]any{"ignore": true}, nil) // the authority is this test's
	p.do("Page.navigate", map[string]any{"url": "https://" + n.Info().HTTPAddr + "/#/logs"}, nil)
	logIn := func(token string) {
		p.fill("input[name=token]", token)
		p.click(find("button", "Log in"))
	}
	logIn("wrong")
	p.shows("the token is wrong")
	shots(p, "login", "logs", nil)
	logIn(ops.Token)
	p.shows("audit: refused") // by an event stream
	p.until("scripts see no credentials", `document.cookie === "" && !JSON.stringify([localStorage, sessionStorage]).includes("rct_")`)
	p.forget()
	everyPage(t, p)
	p.eval(`import("/console/api.js").then(api => api.put("/v1/buckets/b", {siblings: true}))`, nil)
	p.shows("user=ops")
	shots(p, "logged-in", "logs", nil)

	p.click(find("button", "Log out"))
	logIn(viewer.Token)
	p.shows("The log is for administrators")
	_, err = n.Admin().RemoveUser(t.Context(), "viewer")
	must(err)
	p.shows("Log in to Ringcore")
}

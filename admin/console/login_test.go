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
	t.Parallel()
	dir := t.TempDir()
	must(t, certs.Init(dir))
	must(t, certs.IssueNode(dir, dir, []string{"127.0.0.1"}, 0))
	n := openNode(t, ringcore.Config{Name: "n1", CertsDir: dir, Partitions: 8})
	ops, err := n.Admin().AddUser(t.Context(), admin.UserRequest{Name: "ops", Role: "admin"})
	must(t, err)
	viewer, err := n.Admin().AddUser(t.Context(), admin.UserRequest{Name: "viewer", Role: "read"})
	must(t, err)

	app, err := n.Admin().AddUser(t.Context(), admin.UserRequest{Name: "app", Role: "write", Buckets: []string{"carts"}})
	must(t, err)
	put(t, n, "carts", "c1", "milk")
	put(t, n, "salaries", "s1", "secret")

	p := openBrowser(t).open(t, "about:blank")
	p.do("Security.setIgnoreCertificateErrors", map[string]any{"ignore": true}, nil) // the authority is this test's
	p.do("Page.navigate", map[string]any{"url": "https://" + n.Info().HTTPAddr + "/#/logs"}, nil)
	logIn := func(token string) {
		p.fill("input[name=token]", token)
		p.click(find("button", "Log in"))
	}
	logIn("wrong")
	p.shows("the token is wrong")
	p.accessible("login")
	logIn(ops.Token)
	p.shows("audit: refused") // by an event stream
	p.until("scripts see no credentials", `document.cookie === "" && !JSON.stringify([localStorage, sessionStorage]).includes("rct_")`)
	p.forget()
	for _, x := range pages {
		p.visit(x.path)
		p.quiet(x.path)
	}
	p.eval(`import("/console/api.js").then(api => api.put("/v1/buckets/b", {siblings: true}))`, nil)
	p.shows("user=ops")

	p.click(find("button", "Log out"))
	logIn(app.Token)
	p.has(".account", "app")
	p.visit("data?bucket=salaries&key=s1")
	p.has(".notice-bad", "The value cannot be shown")
	p.count(`[aria-label="Buckets"] li`, 1)
	p.visit("data?bucket=carts&key=c1")
	edit(p, "bread")
	stored(t, n, "carts", "c1", "bread")

	p.click(find("button", "Log out"))
	logIn(viewer.Token)
	p.has(".value", "bread")
	p.shows("Read only")
	for _, path := range []string{"data?bucket=carts&key=c1", "node?name=n1", "members", "transfers", "buckets", "logs"} {
		p.visit(path)
		p.until(path+" offers no change", `![...document.querySelectorAll("button")].some(e => /^(Edit|Delete|New|Drain|Manage|Stage|Change|Repair)/.test(e.innerText))`)
	}
	p.shows("The log is for administrators")
	_, err = n.Admin().RemoveUser(t.Context(), "viewer")
	must(t, err)
	p.shows("Log in to Ringcore")
}

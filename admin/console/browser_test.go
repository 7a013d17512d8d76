package console_test

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/kv"
)

var pages = []struct{ path, title string }{
	{"overview", "Overview"},
	{"ring", "Ring"},
	{"members", "Members"},
	{"node?name=n1", "Node n1"},
	{"transfers", "Transfers"},
	{"vnodes", "Vnodes"},
	{"metrics", "Metrics"},
	{"traffic", "Traffic"},
	{"events", "Events"},
	{"services", "Services"},
	{"runs", "Runs"},
	{"data", "Data"},
	{"buckets", "Buckets"},
	{"explain", "Explain a key"},
	{"logs", "Logs"},
}

// TestConsole drives the console of a cluster under load. Each step builds on those before it.
func TestConsole(t *testing.T) {
	needBrowser(t)
	t.Parallel()
	n1 := openNode(t, ringcore.Config{Name: "n1", Partitions: 16})
	cfg2 := ringcore.Config{Name: "n2", Dir: testenv.TempDir(t), Join: []string{n1.Info().Addr}}
	n2 := openNode(t, cfg2)
	n3 := openNode(t, ringcore.Config{Name: "n3", Join: cfg2.Join})
	n4 := openNode(t, ringcore.Config{Name: "n4", Partitions: 8})
	settle(t, n1)
	fillStore(t, n1, 2000, 5000)
	load(t, n1)
	b := openBrowser(t)
	p := b.open(t, url(n1))
	p.shows("All is well")
	p.until("keys are counted once", `/\b2,\d{3} keys/.test(document.querySelector(".figures").innerText)`)

	step := func(name string, run func(t *testing.T)) {
		ended := true
		t.Run(name, func(t *testing.T) {
			p.t, ended = t, false
			p.do("Page.bringToFront", nil, nil)
			p.press("Escape") // closes the toasts
			run(t)
			ended = true
		})
		if !ended {
			t.FailNow()
		}
	}
	step("every page", func(t *testing.T) { everyPage(t, p) })
	step("many nodes", func(t *testing.T) { manyNodes(t, p) })
	step("join", func(t *testing.T) { join(t, b, p, n1, n4) })
	step("explain", func(*testing.T) { explain(p) })
	step("buckets", func(t *testing.T) { buckets(t, p, n1) })
	step("keys", func(t *testing.T) { browseKeys(t, p, n1) })
	step("values", func(t *testing.T) { editValues(t, p, n1) })
	step("siblings", func(t *testing.T) { resolveSiblings(t, p, n1) })
	step("hash", func(t *testing.T) { editHash(t, p, n1) })
	step("repair", func(*testing.T) { repair(p) })
	step("keyboard", func(*testing.T) { keyboard(p) })
	step("hostile", func(t *testing.T) { hostile(t, p, n1) })
	step("traffic", func(*testing.T) { traffic(p) })
	step("slow request", func(t *testing.T) { slowRequest(t, b) })
	step("drain", func(t *testing.T) { drain(t, p, n1) })
	step("stale plan", func(t *testing.T) { stale(t, p, n2) })
	step("leave", func(t *testing.T) { leave(t, p, n3) })
	step("history", func(*testing.T) { history(p) })
	step("gone", func(t *testing.T) { gone(t, b, n2) })
	step("dead node", func(t *testing.T) { deadNode(t, p, n1) })
	step("force-replace", func(t *testing.T) { forceReplace(t, p, n1) })
	step("full disk", func(t *testing.T) { fullDisk(t, p, cfg2) })
}

// everyPage goes through the pages by their links. Each is accessible, logs no error and fits a phone.
func everyPage(t *testing.T, p *page) {
	for _, x := range pages {
		p.click(one(`a[href="#/` + x.path + `"]`))
		p.until("title "+x.title, "document.querySelector('h1').innerText === "+js(x.title)+" && !document.querySelector('.skeleton')")
		p.accessible(x.path)
		p.size(390, 844)
		p.until(x.path+" fits on a phone", "document.documentElement.scrollWidth <= 390")
		p.until(x.path+" has no table that scrolls sideways there", `![...document.querySelectorAll(".table-wrap")].some(e => e.scrollWidth > e.clientWidth + 1)`)
		p.size(1280, 900)
		p.quiet(x.path)
	}
	var violations int
	p.eval(`fetch("/console/app.js").then(r => r.headers.get("Content-Security-Policy").includes("default-src 'self'") ? 0 : 1)`, &violations)
	if violations > 0 {
		t.Error("the console comes without a policy")
	}
}

// manyNodes checks the colours and the order of more nodes than the test can afford to run.
func manyNodes(t *testing.T, p *page) {
	type result struct {
		Colors       int
		Stable       bool
		Names, Worst string
	}
	var got result
	p.eval(`import("/console/cluster.js").then(({colorsOf, worstFirst}) => {
		const members = Array.from({length: 20}, (_, i) => ({name: "n" + (i + 1), id: (4 * i).toString(16), up: i !== 16, slots: 9, pending_slots: 9}));
		const few = colorsOf(members.slice(0, 8)), all = colorsOf(members.toReversed());
		return {
			Colors: new Set(few.values()).size,
			Stable: [...few].every(([name, color]) => all.get(name) === color),
			Names: [...all.keys()].slice(8, 11).join(),
			Worst: worstFirst({members, causes: [{node: "n12"}]}).slice(0, 3).map(m => m.name).join(),
		};
	})`, &got)
	if want := (result{8, true, "n9,n10,n11", "n17,n12,n1"}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// join lets n4 become a member from its own console, and commits at another one's.
func join(t *testing.T, b *browser, p *page, n1, n4 *ringcore.Node) {
	ask(t, n1, "v1/transfers/limits", `{"pair":1,"in":2,"out":1,"bytes_in":262144}`) // so that there is something to look at
	at4 := b.open(t, url(n4)+"#/members")
	at4.fill(`input[name="seed"]`, n1.Info().Addr)
	at4.click(find("button", "Stage the join"))
	at4.shows("The join is staged")
	at4.shows("Plan: 1 change staged") // also there, when it has come to know its cluster
	at4.forget()                       // meanwhile it answered 503

	p.do("Page.bringToFront", nil, nil)
	p.click(`document.querySelector('nav a[href="#/members"]')`)
	p.shows("Plan: 1 change staged")
	p.shows("0 → 4") // owned partitions
	p.click(find("button", "Commit the plan"))
	p.shows("Commit this plan?")
	p.click(find("dialog button", "Commit"))
	p.shows("The plan is committed")
	p.click(`document.querySelector('nav a[href="#/transfers"]')`)
	p.until("something moves", `document.querySelector('section[aria-label="Under way"] [role="progressbar"]')`)
	p.until("the progress of the whole change", `/ of [\d.]+ MB.* of \d+ transfers/.test(`+one(".progress")+".textContent)")
	p.quiet("commit")
	ask(t, n1, "v1/transfers/limits", `{"reset":true}`)
	p.click(`document.querySelector('nav a[href="#/overview"]')`)
	p.until("n4 has its share", `[...document.querySelectorAll('.node-list li')].some(e => /^n4/.test(e.innerText) && /12 slots/.test(e.innerText))`)
	p.count(".progress", 0)
	p.quiet("join")
}

// explain looks a key up.
func explain(p *page) {
	p.click(`document.querySelector('nav a[href="#/explain"]')`)
	p.fill(`input[name="key"]`, "user:1999")
	p.click(find("button", "Explain"))
	p.shows("The key exists: 3 replicas hold the same version.")
	p.shows("slot 2")
	p.until("the leader is named", `/Leader\s+n\d\s+term \d/.test(document.querySelector(".way").innerText)`)
	p.shows("follower, term")
	p.accessible("explain")
	p.fill(`input[name="key"]`, "nobody")
	p.click(find("button", "Explain"))
	p.shows("has ever heard of this key")
	p.visit("ring?p=0")
	p.shows("Leader of kv")
	p.visit("node?name=n1")
	p.shows("failed over")
	p.quiet("explain")
}

// buckets gives a bucket properties, and takes one away again.
func buckets(t *testing.T, p *page, n *ringcore.Node) {
	p.click(`document.querySelector('nav a[href="#/buckets"]')`)
	p.shows("No bucket has any")
	open := func() {
		p.fill(`input[name="bucket"]`, "a/b")
		p.click(find("button", "Open"))
		p.until("the dialog is open", `document.querySelector("dialog[open] h2")?.innerText === "Bucket a/b"`)
	}
	open()
	p.choose("w", "all")
	p.choose("siblings", "true")
	p.click(find("dialog button", "Change"))
	p.shows("Bucket a/b is changed.")
	p.until("it is listed", `/a.b/.test(document.querySelector('section[aria-label="Buckets"] tbody')?.innerText) && /all kept/.test(document.querySelector('section[aria-label="Buckets"] tbody').innerText)`)
	if props, err := n.Bucket(t.Context(), "a/b"); err != nil || !props.Siblings || props.W != ringcore.All || props.R != 0 {
		t.Errorf("%+v, %v", props, err)
	}
	open()
	p.choose("w", "default")
	p.choose("siblings", "false")
	p.click(find("dialog button", "Change"))
	p.shows("No bucket has any")
	p.count("dialog", 0)
	for _, c := range [][2]string{{"false", "quorum"}, {"true", "exact"}} {
		open()
		p.choose("exact", c[0])
		p.confirm("Change")
		p.has("td .badge", c[1])
	}
	if props, err := n.Bucket(t.Context(), "a/b"); err != nil || !props.IsExact(false) {
		t.Errorf("not exact: %+v, %v", props, err)
	}
	p.quiet("buckets")
}

// repair has every record compared.
func repair(p *page) {
	p.click(`document.querySelector('nav a[href="#/transfers"]')`)
	p.click(find("button", "Repair…"))
	p.shows("The partitions of")
	p.click(find("dialog button", "Begin"))
	p.shows("16 partitions are compared by")
	p.until("all is equal", `(() => { const rows = [...document.querySelectorAll('section[aria-label="Repairs"] tbody tr')]; return rows.length > 0 && rows.every(r => /all equal/.test(r.innerText)); })()`)
	p.quiet("repair")
}

// keyboard goes without a mouse.
func keyboard(p *page) {
	p.eval(`location.hash = "#/ring"`, nil)
	p.shows("Slots by node")
	p.eval(`document.activeElement.blur(); document.querySelector(".skip").focus()`, nil)
	p.press("Enter")
	p.until("the skip link leads to the page", `document.activeElement.id === "title"`)
	p.eval(`document.querySelector("svg.ring").focus()`, nil)
	p.press("ArrowRight")
	p.until("partition 0", `location.hash === "#/ring?p=0"`)
	p.press("ArrowRight")
	p.until("partition 1 is told", `document.querySelector(".ring-details h2").innerText === "Partition 1" && document.querySelectorAll(".ring-details tbody tr").length === 3`)
	// Two keys at once, faster than the page is drawn.
	p.eval(`for (let i = 0; i < 2; i++) document.querySelector("svg.ring").dispatchEvent(new KeyboardEvent("keydown", { key: "ArrowRight", bubbles: true }))`, nil)
	p.until("partition 3 is told", `document.querySelector(".ring-details h2").innerText === "Partition 3"`)

	p.press("?")
	p.has("dialog[open]", "Keyboard shortcuts")
	p.press("Escape")
	p.until("the focus is back on the ring", `document.activeElement.matches("svg.ring")`)
	p.press("g", "m")
	p.click(find("button", "Manage"))
	p.click(find("dialog button", "Weight or zone"))
	p.until("the first field has the focus", `document.activeElement.name === "weight"`)
	p.press("Escape")
	p.until("the focus is back after two dialogs", "document.activeElement === "+find("button", "Manage"))
	p.press("g", "l")
	p.until("the new page has the focus", `document.activeElement.innerText === "Logs"`)
	p.press("/")
	p.until("the search field has the focus", `document.activeElement.type === "search"`)
	p.quiet("keyboard")
}

// hostile looks at names that would be markup if anything made markup of them.
func hostile(t *testing.T, p *page, n *ringcore.Node) {
	evil := `"><img src=x onerror="window.caught=1"><script>window.caught=1</script>`
	if err := n.KV().Put(t.Context(), "default", []byte(evil), []byte(evil), kv.Options{}); err != nil {
		t.Fatal(err)
	}
	p.eval(`location.hash = "#/explain"`, nil)
	p.fill(`input[name="key"]`, evil)
	p.click(find("button", "Explain"))
	p.until("the value is shown as it is", `[...document.querySelectorAll(".values code")].some(e => e.innerText.startsWith('"><img src=x'))`)
	p.eval(`location.hash = "#/logs?find=" + encodeURIComponent('<img src=x onerror="window.caught=1">')`, nil)
	p.shows("No line matches")
	p.visit("data?bucket=default&prefix=%22")
	p.click(find("a", evil))
	p.has(".value pre", evil)
	var caught bool
	if p.eval("!!window.caught || !!document.querySelector('#app img[src=x]')", &caught); caught {
		t.Error("what came from a node was taken for markup")
	}
	p.quiet("hostile")
}

// stale commits a plan that has changed since it was read.
func stale(t *testing.T, p *page, other *ringcore.Node) {
	p.eval(`location.hash = "#/members"`, nil)
	p.click(`[...document.querySelectorAll("tr")].find(e => /^n2/.test(e.innerText))?.querySelector("button")`)
	p.click(find("dialog button", "Weight or zone"))
	p.fill(`dialog input[name="weight"]`, "2")
	p.click(find("dialog button", "Stage"))
	p.shows("Plan: 1 change staged")
	p.click(find("button", "Commit the plan"))
	ask(t, other, "v1/cluster/set", `{"node":"n1","weight":3}`)
	p.click(find("dialog button", "Commit"))
	p.until("the refusal is shown", `document.querySelector("dialog .notice-bad")?.innerText.includes("plan")`)
	p.forget() // the browser notes the answer 409
	p.click(find("dialog button", "Cancel"))
	p.shows("Plan: 2 changes staged")
	p.click(find("button", "Clear the plan"))
	p.click(find("dialog button", "Clear"))
	p.shows("Nothing is staged")
	p.quiet("stale plan")
}

// leave lets a member go.
func leave(t *testing.T, p *page, n3 *ringcore.Node) {
	p.eval(`location.hash = "#/members"`, nil)
	p.click(`[...document.querySelectorAll("tr")].find(e => /^n3/.test(e.innerText))?.querySelector("button")`)
	p.click(find("dialog button", "Leave"))
	p.click(find("dialog button", "Stage the leave"))
	p.shows("Plan: 1 change staged")
	p.click(find("button", "Commit the plan"))
	p.click(find("dialog button", "Commit"))
	select {
	case <-n3.Done():
	case <-time.After(2 * time.Minute):
		t.Fatal("n3 has not left")
	}
	p.until("n3 is not listed any more", `![...document.querySelectorAll('section[aria-label="Members"] tbody tr')].some(e => /^n3/.test(e.innerText))`)
	p.quiet("leave")
}

package console_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
)

// slowVnode takes longer than the threshold for slow requests.
type slowVnode struct{}

func (slowVnode) Command(*ringcore.Tx, []byte) ([]byte, error) {
	<-time.After(150 * time.Millisecond)
	return nil, nil
}

// slowRequest finds a slow request of a service on its node's page, and then its partition.
func slowRequest(t *testing.T, b *browser) {
	n := openNode(t, ringcore.Config{Name: "alone", Partitions: 8, Services: []ringcore.Service{
		{Name: "report", N: 1, New: func(ringcore.Partition) ringcore.Vnode { return slowVnode{} }},
	}})
	_, err := n.Command(t.Context(), "report", ringcore.Call{Key: []byte("yearly")})
	must(t, err)
	p := b.open(t, url(n)+"#/node")
	p.has(`[aria-label="Slow requests"] td`, "report / yearly")

	p.visit("explain")
	p.has("option", "report")
	p.choose("service", "report")
	p.count(`input[name="record"]`, 1)
	p.fill(`input[name="key"]`, "yearly")
	p.click(find("button", "Explain"))
	p.has(".way", fmt.Sprintf("Partition %d,", n.Locate("", []byte("yearly"))))
	p.shows(`No replica has a record under "yearly"`)
	p.quiet("explain a service's key")
}

// traffic finds the busy bucket and its hot key.
func traffic(p *page) {
	p.visit("traffic")
	p.has(`[aria-label="Rates by bucket"] td`, "default")
	p.click(find(`[aria-label="Hot keys"] a`, "default / user:7"))
	p.has(".key-name", "user:7")
	p.quiet("traffic")
}

// drain drains and resumes a node from the console of another.
func drain(t *testing.T, p *page, n1 *ringcore.Node) {
	p.visit("node?name=n4")
	p.click(find("button", "Drain"))
	p.confirm("Drain")
	p.has(".hero", "n4 is drained")
	p.has(".log-lines", "drain")
	p.has(".event-list", "n4 is draining") // the event log may miss a drain that ends at once
	s, err := n1.Admin().Status(t.Context())
	must(t, err)
	for _, m := range s.Members {
		if m.Draining != (m.Name == "n4") {
			t.Errorf("%s: draining is %v", m.Name, m.Draining)
		}
	}
	p.click(find("button", "Resume"))
	p.confirm("Resume")
	p.has(".hero", "n4 is up and serving")
	p.quiet("drain")

	p.visit("buckets") // for an error's toast, which stays until it is closed
	p.fill("input[name=bucket]", ".")
	p.click(find("button", "Open"))
	p.click(one(".toast-bad button"))
	p.count(".toast-bad", 0)
}

// history reloads the console, which loses neither samples nor events. Charts share span and cursor.
func history(p *page) {
	const line = `document.querySelector(".plot-area .line").getAttribute("d").includes("L")`
	p.visit("metrics")
	p.until("a line", line)
	p.click(find("button", "15 min"))
	p.eval("window.old = true", nil)
	p.do("Page.reload", nil, nil)
	p.until("the charts are back", "!window.old && "+one(".chart"))
	var kept bool
	if p.eval(line, &kept); !kept {
		p.t.Error("the reload lost the history")
	}
	p.visit("node?name=n2")
	p.has("[aria-pressed=true]", "15 min")
	p.until("a chart has the focus", one(".plot-area")+".focus() ?? true")
	p.press("ArrowLeft")
	p.count(".cursor-line", 6)
	p.until("one time axis", `new Set([...document.querySelectorAll(".plot-times")].map(e => e.innerText)).size === 1`)

	p.visit("events")
	p.has(".event-list .badge", "moves")
	p.choose("kind", "drain")
	p.until("only drains", `[...new Set([...document.querySelectorAll(".event-list .badge")].map(e => e.innerText))].join() === "drain"`)
	p.quiet("history")
}

// gone stops a node whose console is open.
func gone(t *testing.T, b *browser, n2 *ringcore.Node) {
	p := b.open(t, url(n2))
	p.shows("Nodes up")
	p.quiet("overview of n2")
	must(t, n2.Close())
	p.shows("Not connected")
	p.shows("The current health is unknown")
}

// deadNode follows links from the overview: which node is ill, since when, what suffers, and what to do.
func deadNode(t *testing.T, p *page, n1 *ringcore.Node) {
	failWrites(t, n1, 20)
	p.visit("overview")
	p.has(".hero", "Degraded")
	p.has(".hero", "n2 cannot be reached")
	p.has(".hero", "of the requests to bucket carts fail")
	p.shows("ringcore cluster force-remove n2 --stopped --endpoint http://" + n1.Info().HTTPAddr)
	p.accessible("degraded")

	p.click(find("a", "Show them on the ring"))
	p.has("option:checked", "Short of a replica (16)")
	p.count(".segment-out", 1)
	p.count(".segment[data-node=n2]:not(.segment-out)", 0)
	p.click(one(".lane-down a"))
	p.has("h1", "Node n2")
	p.has(".hero", "It stopped answering on")
	p.has(".advice", "Start n2 again")
	p.quiet("dead node")
}

// forceReplace stages the replacement of the dead node, and clears the plan again.
func forceReplace(t *testing.T, p *page, n1 *ringcore.Node) {
	choose := func() {
		p.visit("node?name=n2")
		p.click(find("button", "Manage"))
		p.click(find("dialog button", "Force replace"))
	}
	choose()
	p.has("dialog", "That needs a member without slots")
	p.press("Escape")
	spare := openNode(t, ringcore.Config{Name: "spare", Partitions: 8})
	must(t, spare.StageJoin(t.Context(), n1.Info().Addr, false))
	p.has(".advice", "force-replace n2 spare")
	choose()
	p.click(one(`dialog input[name="stopped"]`))
	p.confirm("Stage")
	p.has(".changes", "force-replace n2 by spare")
	p.click(find("button", "Clear the plan"))
	p.confirm("Clear")
	p.shows("Nothing is staged")
	p.quiet("force-replace")
}

// fullDisk brings the node back with too little disk space, which the console names as the cause.
func fullDisk(t *testing.T, p *page, cfg ringcore.Config) {
	cfg.DiskLow, cfg.DiskCritical = "900000GiB", "900000GiB"
	startNode(t, cfg)
	p.visit("overview")
	p.has(".hero", "Check disk of n2 fails: ")
	p.click(find("a", "Open n2"))
	p.has(".hero", "n2 needs attention")
	p.has(`[aria-label="Disk"]`, "critical")
	p.has(".advice", "disk")
}

func TestConsoleDrainsANeededNodeAnyway(t *testing.T) {
	needBrowser(t)
	t.Parallel()
	n1 := openNode(t, ringcore.Config{Name: "n1", Partitions: 8})
	openNode(t, ringcore.Config{Name: "n2", Join: []string{n1.Info().Addr}})
	n3 := openNode(t, ringcore.Config{Name: "n3", Join: []string{n1.Info().Addr}})
	settle(t, n1)
	must(t, n3.Drain(t.Context(), true))
	must(t, n3.Close())
	p := openBrowser(t).open(t, url(n1)+"#/node?name=n2")
	p.click(find("button", "Drain"))
	p.shows("would end a majority")
	p.confirm("Drain anyway")
	p.has(".hero", "n2 is drained")
}

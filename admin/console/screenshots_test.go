package console_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// TestScreenshots saves pictures of every page for review: of a small and a large cluster, during a
// throttled join and then with a dead node, light and dark, on a desktop and on a phone.
func TestScreenshots(t *testing.T) {
	if !testenv.Update() {
		t.Skip("pictures of the console: make browser SHOTS=1")
	}
	needBrowser(t)
	t.Run("3", func(t *testing.T) { photograph(t, 3, 64) })
	t.Run("20", func(t *testing.T) { photograph(t, 20, 256) })
}

func photograph(t *testing.T, size, partitions int) {
	n1 := openNode(t, ringcore.Config{Name: "n1", Partitions: partitions})
	ask(t, n1, "v1/transfers/limits", `{"in":2}`) // all nodes share one process
	stage := func(i, weight int) *ringcore.Node {
		n := openNode(t, ringcore.Config{Name: fmt.Sprint("n", i), Partitions: 8, Weight: weight})
		ask(t, n, "v1/cluster/join", `{"seed":`+js(n1.Info().Addr)+`}`)
		return n
	}
	commit := func() {
		plan, err := n1.Admin().Plan(t.Context())
		must(t, err)
		ask(t, n1, "v1/cluster/commit", `{"plan":`+js(plan.Plan)+`}`)
	}
	nodes := []*ringcore.Node{n1}
	for i := 2; i <= size; i++ {
		nodes = append(nodes, stage(i, 1))
	}
	commit()
	settle(t, n1)
	fillStore(t, n1, 2000, 80_000) // minutes of moving at the lowest rate
	putSiblings(t, n1, "cart:17", `{"items":["milk","eggs"],"total":4.20}`, `{"items":["tea"],"total":3.10}`)
	put(t, n1, "sessions", "s1", "signed in")
	load(t, nodes[:2]...)
	ask(t, n1, "v1/transfers/limits", `{"in":3,"pair":1,"bytes_in":262144}`)
	stage(size+1, max(1, size/5))

	p := openBrowser(t).open(t, url(n1)+"#/members")
	p.shows("Plan: 1 change staged")
	shoot(p, fmt.Sprint(size, "-join-plan"))
	p.visit("metrics")
	p.until("some history", one(".plot-area .line")+`.getAttribute("d").split("L").length > 4`)
	commit()
	p.visit("overview")
	p.has(".progress", "about")
	tour(p, fmt.Sprint(size, "-join-"), "n2", "all")

	must(t, nodes[2].Close())
	p.visit("overview")
	p.has(".hero", "n3 cannot be reached")
	failWrites(t, n1, 150)
	p.has(".hero", "bucket carts")
	tour(p, fmt.Sprint(size, "-dead-"), "n3", "short")
}

func tour(p *page, prefix, node, show string) {
	queries := map[string]string{
		"ring":    "?show=" + show,
		"node":    "?name=" + node,
		"data":    "?bucket=carts&key=cart:17",
		"explain": "?bucket=default&key=user:1999",
	}
	for _, x := range pages {
		name, _, _ := strings.Cut(x.path, "?")
		p.visit(name + queries[name])
		shoot(p, prefix+name)
	}
	p.visit("ring?p=40&node=n4")
	shoot(p, prefix+"partition")
}

// shoot saves the whole page in both sizes and colour schemes.
func shoot(p *page, name string) {
	dir := filepath.Join("..", "..", "dist", "screenshots")
	must(p.t, os.MkdirAll(dir, 0o755))
	for device, width := range map[string]int{"desktop": 1280, "phone": 390} {
		p.size(width, 800)
		var page struct{ Width, Height int }
		p.eval("({Width: document.documentElement.scrollWidth, Height: document.documentElement.scrollHeight})", &page)
		if page.Width > width {
			p.t.Errorf("%s is %d pixels wide on a %s", name, page.Width, device)
		}
		p.size(width, page.Height)
		for _, scheme := range []string{"dark", "light"} {
			p.colors(scheme)
			p.shot(filepath.Join(dir, fmt.Sprintf("%s-%s-%s.png", name, device, scheme)))
		}
	}
}

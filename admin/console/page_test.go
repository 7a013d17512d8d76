package console_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// page is one tab.
type page struct {
	t       *testing.T
	b       *browser
	session string
	aborted atomic.Bool // Chromium has aborted the loading of the console

	mu       sync.Mutex
	troubles []string // errors and warnings that the page has reported
}

// open makes a tab and loads url.
func (b *browser) open(t *testing.T, url string) *page {
	t.Helper()
	var target struct{ TargetID string }
	var attached struct{ SessionID string }
	p := &page{t: t, b: b}
	b.must(t, "", "Target.createTarget", map[string]any{"url": "about:blank"}, &target)
	b.must(t, "", "Target.attachToTarget", map[string]any{"targetId": target.TargetID, "flatten": true}, &attached)
	p.session = attached.SessionID
	b.mu.Lock()
	b.pages[p.session] = p
	b.mu.Unlock()
	for _, domain := range []string{"Runtime", "Log", "Page"} {
		p.do(domain+".enable", nil, nil)
	}
	p.size(1280, 900)
	p.colors("light")
	p.do("Page.navigate", map[string]any{"url": url}, nil)
	t.Cleanup(func() { _ = b.call("", "Target.closeTarget", map[string]any{"targetId": target.TargetID}, nil) })
	return p
}

func (b *browser) must(t *testing.T, session, method string, params, result any) {
	t.Helper()
	if err := b.call(session, method, params, result); err != nil {
		t.Fatal(err)
	}
}

func (p *page) do(method string, params, result any) {
	p.t.Helper()
	p.b.must(p.t, p.session, method, params, result)
}

// heard notes what the page complains of: exceptions, console.error, violations of its
// policy, files that did not come. It runs on the reading goroutine.
func (p *page) heard(m *message) {
	var said string
	switch m.Method {
	case "Runtime.exceptionThrown":
		said = string(m.Params)
	case "Runtime.consoleAPICalled":
		var c struct{ Type string }
		if json.Unmarshal(m.Params, &c); c.Type == "error" || c.Type == "warning" || c.Type == "assert" {
			said = string(m.Params)
		}
	case "Log.entryAdded":
		var e struct {
			Entry struct{ Level, Text, URL string }
		}
		if json.Unmarshal(m.Params, &e); e.Entry.Level == "error" || e.Entry.Level == "warning" {
			said = e.Entry.Text + " " + e.Entry.URL
		}
	}
	// Chromium aborts requests whenever the machine gains or loses an interface, as in tests of network faults.
	if strings.Contains(said, "ERR_NETWORK_CHANGED") {
		if strings.Contains(said, "/console/") {
			p.aborted.Store(true)
		}
	} else if said != "" {
		p.mu.Lock()
		p.troubles = append(p.troubles, said)
		p.mu.Unlock()
	}
}

// quiet fails the test if the page has complained since the last time.
func (p *page) quiet(where string) {
	p.t.Helper()
	for _, said := range p.forget() {
		p.t.Errorf("%s: %s", where, said)
	}
}

// forget returns what the page has complained of, and forgets it.
func (p *page) forget() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	said := p.troubles
	p.troubles = nil
	return said
}

// eval runs an expression in the page and decodes what it comes to.
func (p *page) eval(expression string, result any) {
	p.t.Helper()
	if err := p.try(expression, result); err != nil {
		p.t.Fatal(err)
	}
}

func (p *page) try(expression string, result any) error {
	var answer struct {
		Result           struct{ Value json.RawMessage }
		ExceptionDetails *struct {
			Text      string
			Exception struct{ Description string }
		}
	}
	err := p.b.call(p.session, "Runtime.evaluate", map[string]any{"expression": expression, "returnByValue": true, "awaitPromise": true}, &answer)
	switch {
	case err != nil:
		return err
	case answer.ExceptionDetails != nil:
		return fmt.Errorf("%s: %s", expression, answer.ExceptionDetails.Exception.Description)
	case result == nil || len(answer.Result.Value) == 0:
		return nil
	}
	return json.Unmarshal(answer.Result.Value, result)
}

// until waits until an expression holds in the page.
func (p *page) until(what, expression string) {
	p.t.Helper()
	deadline := time.Now().Add(2 * time.Minute)
	tick := time.NewTicker(40 * time.Millisecond)
	defer tick.Stop()
	for time.Now().Before(deadline) {
		var holds bool
		if p.try("!!("+expression+")", &holds); holds {
			return
		}
		if p.aborted.Swap(false) {
			p.do("Page.reload", nil, nil)
		}
		<-tick.C
	}
	var text string
	_ = p.try("[location, document.readyState, document.visibilityState, document.body.innerText].join(' ')", &text)
	p.t.Fatalf("%s: still not after two minutes; the page shows: %s; its errors: %q", what, strings.Join(strings.Fields(text), " "), p.forget())
}

// shows waits until the page shows some text.
func (p *page) shows(text string) {
	p.t.Helper()
	p.until("shows "+text, "document.body.innerText.includes("+js(text)+")")
}

// find is an expression for the one element of a kind that is seen and says exactly text.
func find(selector, text string) string {
	return fmt.Sprintf(`[...document.querySelectorAll(%s)].filter(e => e.innerText.trim() === %s && e.checkVisibility() && (!document.querySelector("dialog[open]") || e.closest("dialog")))[0]`, js(selector), js(text))
}

// click waits until the element of an expression is on top, and clicks it with the mouse. A live page
// may shift under the pointer: a click that lands elsewhere is swallowed, and repeated.
func (p *page) click(element string) {
	p.t.Helper()
	for range 20 {
		p.until("can click "+element, `(() => {
			const e = `+element+`;
			e.scrollIntoView({block: "center", behavior: "instant"});
			const r = e.getClientRects()[0], X = r.x + r.width / 2, Y = r.y + r.height / 2;
			if (!e.contains(document.elementFromPoint(X, Y))) return false;
			removeEventListener("click", window.aim, true);
			window.aim = {X, Y, missed: true, handleEvent(click) {
				this.missed = !e.contains(click.target);
				if (this.missed) { click.preventDefault(); click.stopPropagation(); }
			}};
			addEventListener("click", aim, {capture: true, once: true});
			return true;
		})()`)
		var at struct{ X, Y float64 }
		p.eval("aim", &at)
		for _, kind := range []string{"mousePressed", "mouseReleased"} {
			p.do("Input.dispatchMouseEvent", map[string]any{"type": kind, "x": at.X, "y": at.Y, "button": "left", "clickCount": 1}, nil)
		}
		var missed bool
		if p.try("aim.missed", &missed); !missed { // try fails if the click has loaded another document
			return
		}
	}
	p.t.Fatalf("every click missed %s", element)
}

// one is an expression for the first element that matches selector.
func one(selector string) string { return "document.querySelector(" + js(selector) + ")" }

// has waits until an element that matches selector contains text.
func (p *page) has(selector, text string) {
	p.t.Helper()
	p.until(selector+" has "+text, "[...document.querySelectorAll("+js(selector)+")].some(e => e.textContent.includes("+js(text)+"))")
}

// count waits until n elements match selector.
func (p *page) count(selector string, n int) {
	p.t.Helper()
	p.until(fmt.Sprint(n, " of ", selector), fmt.Sprint("document.querySelectorAll(", js(selector), ").length === ", n))
}

// visit goes to a page of the console, and waits until it has loaded.
func (p *page) visit(path string) {
	p.t.Helper()
	p.eval(`new Promise(done => {
		const before = location.href;
		addEventListener("hashchange", () => requestAnimationFrame(done), {once: true});
		location.hash = `+js("#/"+path)+`;
		if (location.href === before) done();
	})`, nil)
	p.until(path+" has loaded", one("main")+" && !"+one(".skeleton"))
}

// choose picks an option of the menu with that name.
func (p *page) choose(name, value string) {
	p.t.Helper()
	p.until("can choose "+value, `(s => (s.value = `+js(value)+`, s.selectedIndex >= 0 && s.dispatchEvent(new Event("change"))))(`+one("select[name="+name+"]")+")")
}

// confirm clicks a button of the open dialog, and waits until the dialog is gone.
func (p *page) confirm(text string) {
	p.t.Helper()
	p.click(find("dialog button", text))
	p.count("dialog", 0)
}

// press presses keys, one after the other.
func (p *page) press(keys ...string) {
	p.t.Helper()
	codes := map[string]int{"Tab": 9, "Enter": 13, "Escape": 27, "ArrowLeft": 37, "ArrowRight": 39}
	for _, key := range keys {
		for _, kind := range []string{"keyDown", "keyUp"} {
			p.do("Input.dispatchKeyEvent", map[string]any{"type": kind, "key": key, "code": key, "windowsVirtualKeyCode": codes[key]}, nil)
		}
	}
}

// accessible checks the page with axe-core: WCAG 2.2 AA and best practices, and contrast in both colour schemes.
func (p *page) accessible(where string) {
	p.t.Helper()
	axe := testenv.Programs("axe.min.js")
	if axe == nil {
		p.t.Logf("%s: accessibility is not checked: axe-core is not installed", where)
		return
	}
	if p.try("axe.version", nil) != nil {
		source, err := os.ReadFile(axe[0])
		must(p.t, err)
		p.eval(string(source)+";0", nil)
	}
	// The console draws in animation frames. They are held back, since axe needs a page that stands still.
	var violations []string
	p.eval(`(async () => {
		const frame = requestAnimationFrame, held = [], found = [];
		window.requestAnimationFrame = (draw) => held.push(draw);
		await new Promise(frame);
		const all = ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa", "best-practice"];
		for (const [theme, runOnly] of [["light", all], ["dark", ["color-contrast"]]]) {
			document.documentElement.dataset.theme = theme;
			const {violations} = await axe.run({runOnly, preload: false, resultTypes: ["violations"]});
			found.push(...violations.map(v => [theme, v.id, v.nodes[0].html, v.nodes[0].failureSummary].join(": ")));
		}
		delete document.documentElement.dataset.theme;
		window.requestAnimationFrame = frame;
		held.forEach(draw => draw());
		return found;
	})()`, &violations)
	for _, v := range violations {
		p.t.Errorf("%s: %s", where, v)
	}
}

// fill puts text in the place of what a field has, as somebody who types.
func (p *page) fill(selector, text string) {
	p.t.Helper()
	p.click(one(selector))
	p.eval(one(selector)+".select()", nil)
	p.do("Input.insertText", map[string]any{"text": text}, nil)
}

// size makes the window that large.
func (p *page) size(width, height int) {
	p.t.Helper()
	p.do("Emulation.setDeviceMetricsOverride", map[string]any{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600}, nil)
}

// colors makes the system one that is light or dark, without animations.
func (p *page) colors(scheme string) {
	p.t.Helper()
	p.do("Emulation.setEmulatedMedia", map[string]any{"features": []map[string]string{
		{"name": "prefers-color-scheme", "value": scheme},
		{"name": "prefers-reduced-motion", "value": "reduce"},
	}}, nil)
}

// shot takes a picture of the window.
func (p *page) shot(path string) {
	p.t.Helper()
	var picture struct{ Data string }
	p.do("Page.captureScreenshot", map[string]any{"format": "png", "optimizeForSpeed": true}, &picture)
	data, err := base64.StdEncoding.DecodeString(picture.Data)
	if err == nil {
		err = os.WriteFile(path, data, 0o644)
	}
	if err != nil {
		p.t.Fatal(err)
	}
}

// js is a string as JavaScript has it.
func js(s string) string {
	b, _ := json.Marshal(s)
	return strings.ReplaceAll(string(b), "\u2028", `\u2028`)
}

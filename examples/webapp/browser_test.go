//go:build unix

package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/ringcoretest"
)

func TestConsoleInChromium(t *testing.T) {
	t.Parallel()
	s := openShop(t)
	id := s.order()
	s.awaitRows(0, "outbox")
	site := "http://" + s.addrs.Shop

	b := openBrowser(t)
	b.visit(site+"/ringcore", "log in at /login first")
	b.visit(site+"/login", "Password")
	b.eval(`document.forms[0].password.value = "sesame"; document.forms[0].submit()`)
	b.awaitText("staff")
	b.visit(site+"/ringcore/#/runs?service=orders", "signal approve")
	b.visit(site+"/ringcore/#/run?service=orders&key="+id, "clear-outbox")
	s.logIn()
	s.shipsOnce(id)
	b.awaitText("ship")

	s.exec(`DELETE FROM sessions`)
	b.awaitText("log in at /login first")
}

// browser is a tab of a headless Chromium. Its DevTools protocol has JSON messages that end in a zero byte.
type browser struct {
	t       *testing.T
	in      *bufio.Reader
	out     io.Writer
	calls   int
	session string
}

func chromium(t *testing.T) string {
	for _, name := range []string{os.Getenv("CHROMIUM"), "chromium", "chromium-browser", "google-chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	t.Skip("needs Chromium: install it, or name one in CHROMIUM")
	return ""
}

func openBrowser(t *testing.T) *browser {
	cmd := exec.Command(chromium(t), "--headless=new", "--remote-debugging-pipe", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage",
		"--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-extensions",
		"--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--user-data-dir="+t.TempDir(), "about:blank")
	commands, out, err := os.Pipe()
	must(t, err)
	defer commands.Close()
	in, answers, err := os.Pipe()
	must(t, err)
	defer answers.Close()
	must(t, in.SetReadDeadline(time.Now().Add(5*time.Minute)))
	cmd.ExtraFiles = []*os.File{commands, answers}
	cmd.Stderr = io.Discard // has Wait wait for the children too, which write to the profile
	cmd.WaitDelay = 10 * time.Second
	must(t, cmd.Start())
	t.Cleanup(func() {
		out.Close() // ends the browser
		defer time.AfterFunc(10*time.Second, func() { cmd.Process.Kill() }).Stop()
		cmd.Wait()
		in.Close()
	})
	b := &browser{t: t, in: bufio.NewReader(in), out: out}
	tab := b.call("Target.createTarget", map[string]any{"url": "about:blank"}).TargetID
	b.session = b.call("Target.attachToTarget", map[string]any{"targetId": tab, "flatten": true}).SessionID
	return b
}

// result has the fields that these tests read of any call. It is empty if the call has failed, as during a navigation.
type result struct {
	TargetID, SessionID string
	Result              struct{ Value string }
}

func (b *browser) call(method string, params map[string]any) result {
	b.calls++
	message := map[string]any{"id": b.calls, "method": method, "params": params}
	if b.session != "" {
		message["sessionId"] = b.session
	}
	text, err := json.Marshal(message)
	must(b.t, err)
	_, err = b.out.Write(append(text, 0))
	must(b.t, err)
	for {
		text, err := b.in.ReadBytes(0)
		must(b.t, err)
		var answer struct {
			ID     int
			Result result
		}
		must(b.t, json.Unmarshal(text[:len(text)-1], &answer))
		if answer.ID == b.calls {
			return answer.Result
		}
	}
}

func (b *browser) eval(script string) string {
	return b.call("Runtime.evaluate", map[string]any{"expression": script}).Result.Value
}

func (b *browser) visit(url, text string) {
	b.t.Helper()
	b.call("Page.navigate", map[string]any{"url": url})
	b.awaitText(text)
}

func (b *browser) awaitText(text string) {
	b.t.Helper()
	ringcoretest.Eventually(b.t, "the page shows "+text, func() error {
		if shown := b.eval("document.body.innerText"); !strings.Contains(shown, text) {
			return fmt.Errorf("it shows %q", shown)
		}
		return nil
	})
}

package console_test

import (
	"bufio"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/ringcore/ringcore/internal/certs"
)

// startChat runs the program in dir, and returns the address of its page.
func startChat(t *testing.T, dir, listen, secret string) (addr string, kill func()) {
	t.Helper()
	cmd := exec.Command(filepath.Join(dir, "chat"), "start", "--name", "n1", "--data-dir", "data", "--addr", "127.0.0.1:0", "--partitions", "8",
		"--listen", listen, "--listen-cert", "node.crt", "--listen-key", "node.key", "--secret", secret, "--log-level", "error")
	cmd.Dir = dir
	cmd.Stderr = t.Output()
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	kill = sync.OnceFunc(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	t.Cleanup(kill)
	ready, err := bufio.NewReader(out).ReadString('\n')
	must(t, err)
	_, addr, _ = strings.Cut(strings.TrimSpace(ready), " listen=")
	return addr, kill
}

func countTo(n int) string {
	var words strings.Builder
	for i := range n {
		fmt.Fprint(&words, i+1, " ")
	}
	return words.String()
}

// TestChatPage drives the page of examples/chat, served by that program's binary.
func TestChatPage(t *testing.T) {
	needBrowser(t)
	t.Parallel()
	dir := t.TempDir()
	if out, err := exec.Command("go", "build", "-o", dir, "../../examples/chat").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	must(t, certs.Init(dir))
	must(t, certs.IssueNode(dir, dir, []string{"127.0.0.1"}, 0))
	addr, kill := startChat(t, dir, "127.0.0.1:0", "first")
	p := openBrowser(t).open(t, "about:blank")
	p.do("Security.setIgnoreCertificateErrors", map[string]any{"ignore": true}, nil) // the authority is this test's
	p.do("Page.navigate", map[string]any{"url": "https://" + addr}, nil)

	submit := func(field, text, button string) {
		p.fill(field, text)
		p.click(find("button:enabled", button))
	}
	const lastAnswer = "#log .answer:last-child"
	answered := func(lines int, text string) {
		t.Helper()
		p.count("#log p", lines)
		p.until("the answer is "+text, one(lastAnswer)+".textContent === "+js(text)+" && "+one("#send:enabled"))
	}
	submit("#name", "ann", "Log in")
	submit("#prompt", "<b>hello</b>", "Send")
	answered(2, "You said: <b>hello</b> ")
	p.accessible("a chat")

	// Over HTTP/1.1 the seventh stream would wait for a connection.
	p.eval(`window.more = Array.from({length: 10}, () => new EventSource("/v1/services/chat/history/ann")), 0`, nil)
	p.until("ten more streams are open", "more.every(s => s.readyState === EventSource.OPEN)")
	p.eval("more.forEach(s => s.close())", nil)

	submit("#prompt", countTo(2000), "Send")
	p.has(lastAnswer, "1 2 3")
	p.do("Page.reload", nil, nil)
	p.until("the page is new", "!window.more")
	p.has(lastAnswer, "1 2 3 4 5")
	p.click(find("button:enabled", "Stop"))
	p.has(lastAnswer, "(stopped)")
	p.quiet("a chat")

	submit("#prompt", "again "+countTo(30), "Send")
	p.has(lastAnswer, "again 1")
	p.eval("window.firstLine = "+one("#log p")+", 0", nil)
	kill()
	p.shows("Reconnecting")
	_, kill = startChat(t, dir, addr, "first")
	answered(6, "You said: again "+countTo(30))
	p.until("the stream has resumed, not begun anew", "firstLine.isConnected")

	kill()
	startChat(t, dir, addr, "second") // ends all sessions
	submit("#name", "bob", "Log in")
	submit("#prompt", "hi", "Send")
	answered(2, "You said: hi ")
	p.until("ann's chat is refused", `(fetch("/v1/services/chat/history/ann").then(r => window.refusal = r.status), window.refusal === 403)`)
}

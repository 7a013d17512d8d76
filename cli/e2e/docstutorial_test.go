package e2e

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// docModule is a module of a reader's own, outside, made of a page's listings. A Go listing
// says in its first line where it goes:
//
//	// FILE                    it is the file
//	// FILE, at the end:       it is added to it
//	// FILE, after TEXT:       it is put behind the line with TEXT, or the block that begins there
//	// FILE, instead of TEXT:  it replaces the line with TEXT
type docModule struct {
	t     *testing.T
	dir   string
	work  string // the path of its go.work
	stale bool   // since it was built
}

var (
	docBlock = regexp.MustCompile("(?ms)^```(go|console)\n(.*?)^```$")
	docPlace = regexp.MustCompile(`^// (\S+\.go)(?:, (at the end|(?:after|instead of) (.+)):)?$`)
)

func newDocModule(t *testing.T) *docModule {
	t.Helper()
	m := &docModule{t: t, dir: t.TempDir()}
	m.work = filepath.Join(m.dir, "go.work")
	root, err := filepath.Abs(filepath.Join("..", ".."))
	if err != nil {
		t.Fatal(err)
	}
	// In a workspace, Ringcore's packages come from the build cache. As a replaced dependency they have another
	// version, and -trimpath would compile them all again.
	m.write("go.work", fmt.Sprintf("go 1.27.0\n\nuse .\nuse %q\n", root))
	m.write("go.mod", "module example.com/store\n\ngo 1.27.0\n")
	return m
}

func (m *docModule) write(name, text string) {
	m.t.Helper()
	if err := os.WriteFile(filepath.Join(m.dir, name), []byte(text), 0o600); err != nil {
		m.t.Fatal(err)
	}
	m.stale = true
}

// add puts a listing where its first line says.
func (m *docModule) add(listing string) {
	m.t.Helper()
	first, text, _ := strings.Cut(listing, "\n")
	place := docPlace.FindStringSubmatch(first)
	if place == nil {
		m.t.Fatalf("%q does not say where the listing goes", first)
	}
	name, where, mark := place[1], place[2], place[3]
	if where == "" {
		m.write(name, text)
		return
	}
	b, err := os.ReadFile(filepath.Join(m.dir, name))
	if err != nil {
		m.t.Fatal(err)
	}
	have := string(b)
	if mark != "" {
		if n := strings.Count(have, mark); n != 1 {
			m.t.Fatalf("%s has %q %d times", name, mark, n)
		}
		i := strings.Index(have, mark)
		end := i + strings.Index(have[i:], "\n") + 1
		kept := end
		if strings.HasPrefix(where, "instead of") {
			kept = strings.LastIndex(have[:i], "\n") + 1
		}
		have, text = have[:kept]+text, have[end:]
	}
	m.write(name, have+text)
}

// run runs go in the module. Vet is off, since it would first analyze every dependency.
func (m *docModule) run(args ...string) string {
	m.t.Helper()
	cmd := exec.Command("go", args...)
	cmd.Dir, cmd.Env = m.dir, append(os.Environ(), "GOWORK="+m.work, "GOFLAGS="+os.Getenv("GOFLAGS")+" -vet=off -ldflags=-s -count=1")
	out, err := cmd.CombinedOutput()
	if err != nil {
		m.t.Fatalf("go %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return strings.TrimRight(goDownload.ReplaceAllString(string(out), ""), "\n")
}

// goDownload is a line that the go command prints only if its cache lacks a module.
var goDownload = regexp.MustCompile(`(?m)^go: downloading .*\n`)

// session is a program of the module that takes commands behind its prompt.
type session struct {
	t      *testing.T
	prompt string
	in     io.WriteCloser
	out    chan string // what it prints, in pieces; closed when it has ended
	cmd    *exec.Cmd
}

func (m *docModule) start(name string, args ...string) *session {
	m.t.Helper()
	if m.stale {
		m.run("build", "-o", "store", ".")
		m.stale = false
	}
	s := &session{t: m.t, prompt: name + "> ", out: make(chan string, 1000), cmd: exec.Command("./store", args...)}
	s.cmd.Dir, s.cmd.Stderr = m.dir, m.t.Output()
	in, err := s.cmd.StdinPipe()
	if err != nil {
		m.t.Fatal(err)
	}
	out, err := s.cmd.StdoutPipe()
	if err != nil {
		m.t.Fatal(err)
	}
	s.in = in
	if err := s.cmd.Start(); err != nil {
		m.t.Fatal(err)
	}
	go func() {
		defer close(s.out)
		for b := make([]byte, 4096); ; {
			n, err := out.Read(b)
			if n > 0 {
				s.out <- string(b[:n])
			}
			if err != nil {
				return
			}
		}
	}()
	m.t.Cleanup(func() {
		_ = s.cmd.Process.Kill()
		for range s.out {
		}
		_ = s.cmd.Wait()
	})
	s.answer()
	return s
}

// answer is what the program prints before its next prompt, or its end.
func (s *session) answer() string {
	s.t.Helper()
	said := ""
	for limit := time.After(time.Minute); !strings.HasSuffix(said, s.prompt); {
		select {
		case piece, ok := <-s.out:
			if !ok {
				return strings.TrimRight(said, "\n")
			}
			said += piece
		case <-limit:
			s.t.Fatalf("after %q there is no prompt %q", said, s.prompt)
		}
	}
	return strings.TrimRight(strings.TrimSuffix(said, s.prompt), "\n")
}

// TestOwnVnodePage builds the listings of docs/learn/own-vnode.md and runs its console blocks.
func TestOwnVnodePage(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	page, err := os.ReadFile(filepath.Join("..", "..", "docs", "learn", "own-vnode.md"))
	if err != nil {
		t.Fatal(err)
	}
	ports, m := docPorts(freePorts(t, 100)), newDocModule(t)
	sh := newShell(t, t.TempDir(), "RINGCORE_ENDPOINT="+ports.apply("http://127.0.0.1:7402"))
	sessions := make(map[string]*session)
	for _, block := range docBlock.FindAllStringSubmatch(string(page), -1) {
		if block[1] == "go" {
			m.add(block[2])
			continue
		}
		runBlock(t, ports.apply(block[2]), m, sh, sessions)
	}
	b, err := os.ReadFile(filepath.Join(m.dir, "store.go"))
	if lines := strings.Count(string(b), "\n"); err != nil || lines > 75 {
		t.Errorf("the store has %d lines: %v", lines, err)
	}
}

// The page that TestOwnVnodePage runs has each step of the riak_core tutorial, and the README's first screen links it.
func TestDocOwnVnodeSteps(t *testing.T) {
	pages := docPages(t)
	page := pages[filepath.Join("docs", "learn", "own-vnode.md")]
	for _, step := range []string{
		"> ping", "> join", "> leave", "> put", "> get", "> delete", "> keys", "> values", "> clear", "> crash",
		"$ go test", "$ ringcore ring status", "$ ringcore ring preflist", "node=n2", "fallback  n2",
	} {
		if !strings.Contains(page, step) {
			t.Errorf("own-vnode.md does not show %q", step)
		}
	}
	opening, _, _ := strings.Cut(pages["README.md"], "```")
	if !strings.Contains(opening, "(docs/learn/own-vnode.md)") {
		t.Error("the README does not link own-vnode.md before its first listing")
	}
}

// guideListing returns the first listing under a heading of docs/services/binary.md.
func guideListing(t *testing.T, heading string) string {
	t.Helper()
	_, section, _ := strings.Cut(docPages(t)[filepath.Join("docs", "services", "binary.md")], "# "+heading+"\n")
	block := docBlock.FindStringSubmatch(section)
	if block == nil {
		t.Fatalf("the guide has no listing under %q", heading)
	}
	return block[2]
}

// The guide's program that embeds a node has a service in under 60 lines, and counts on when it is started again.
// Only its address differs here.
func TestEmbeddedProgram(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	listing := guideListing(t, "Without the command line")
	if strings.Count(listing, "\n") > 60 {
		t.Fatal("the program is long")
	}
	m := newDocModule(t)
	m.write("main.go", strings.Replace(listing, `Dir: "data"`, `Dir: "data", Addr: "127.0.0.1:0", OneMachine: true`, 1))
	m.run("build", "-o", "counter", ".")
	for _, want := range []string{"1 <nil>\n", "2 <nil>\n"} {
		cmd := exec.Command("./counter")
		cmd.Dir = m.dir
		if out, err := cmd.Output(); err != nil || string(out) != want {
			t.Errorf("it prints %q, not %q: %v", out, want, err)
		}
	}
}

var docPrompt = regexp.MustCompile(`^(?:(\$)|(n\d)>) (.+)$`)

// runBlock runs a console block: lines after "$ " in the shell, or as a program of the
// module; lines after the prompt of such a program in that.
func runBlock(t *testing.T, block string, m *docModule, sh *shell, sessions map[string]*session) {
	t.Helper()
	lines := strings.Split(strings.TrimRight(block, "\n"), "\n")
	for i := 0; i < len(lines); {
		p := docPrompt.FindStringSubmatch(lines[i])
		if p == nil {
			t.Fatalf("%q is not a command", lines[i])
		}
		var want []string
		for i++; i < len(lines) && docPrompt.FindStringSubmatch(lines[i]) == nil; i++ {
			want = append(want, lines[i])
		}
		switch cmd := p[3]; {
		case strings.HasPrefix(cmd, "go run . "):
			args := strings.Fields(cmd)[3:]
			sessions[args[1]] = m.start(args[1], args...)
		case strings.HasPrefix(cmd, "go "):
			if out := m.run(strings.Fields(cmd)[1:]...); !matches(want, trimmed(strings.Split(out, "\n"))) {
				t.Fatalf("%s prints\n%s", cmd, out)
			}
		case p[1] == "$":
			sh.do(docStep{cmd: cmd}, cmd, want)
		default:
			s := sessions[p[2]]
			if _, err := io.WriteString(s.in, cmd+"\n"); err != nil {
				t.Fatal(err)
			}
			if got := s.answer(); !matchesAnswer(want, got) {
				t.Fatalf("%s> %s answers\n%s\nand not\n%s", p[2], cmd, got, strings.Join(want, "\n"))
			}
			if leaver, ok := strings.CutPrefix(cmd, "leave "); ok {
				sessions[leaver].answer() // waits until it has exited
			}
		}
	}
}

var docPong = regexp.MustCompile(`^\{\d+ n\d\}$`)

// matchesAnswer compares exactly, numbers too, unless the page shows a "…", or the random vnode of a ping.
func matchesAnswer(want []string, got string) bool {
	shown := strings.Join(want, "\n")
	switch {
	case docPong.MatchString(shown):
		return docPong.MatchString(got)
	case strings.Contains(shown, "…"):
		return matches(want, strings.Split(got, "\n"))
	}
	return got == shown
}

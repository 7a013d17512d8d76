package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// shellBlock matches commands to paste, and the sentence that says what they print.
var shellBlock = regexp.MustCompile("(?ms)^```sh\n(.*?)^```$(\n\nThat prints [^\n]*)?")

// TestReadmeCommands pastes the README's blocks into one shell, and repeats none of them. Each command must succeed,
// and print what the README says. Only ports and the place of binaries differ. The first block is
// left out: it installs ringcore, which this test has, and runs the tests.
func TestReadmeCommands(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	for _, d := range []dialect{bash, zsh} {
		t.Run(d.program, func(t *testing.T) { pasteReadme(t, d) })
	}
}

func pasteReadme(t *testing.T, d dialect) {
	blocks := shellBlock.FindAllStringSubmatch(docPages(t)["README.md"], -1)
	if len(blocks) < 2 || blocks[0][1] != "go install ./cmd/ringcore\nmake test\n" {
		t.Fatal("the README does not begin with go install and make test")
	}
	if blocks[1][2] == "" {
		t.Fatal(`the counter's commands are not followed by "That prints"`)
	}
	dir := t.TempDir()
	ports := docPorts(freePorts(t, 100))
	sh := d.start(t, checkoutDir(t), "TMPDIR="+dir,
		"RINGCORE_ENDPOINT="+ports.apply("http://127.0.0.1:7402"), fmt.Sprint("RINGCORE_BASE_PORT=", ports))
	sh.patience *= 5 // some blocks compile
	sh.send(`export GOFLAGS="$GOFLAGS -vet=off -ldflags=-s"; exec 2>&1; trap 'echo "FAILED: $BASH_COMMAND"' ERR`)
	sh.send(`sleep() { ((++waits < 120)) || exit; command sleep "$@"; }`) // no loop waits for ever
	adapt := strings.NewReplacer("$(go env GOPATH)/bin", dir, "bin/", dir+"/")
	for _, block := range blocks[1:] {
		out := sh.run(adapt.Replace(ports.apply(block[1])))
		printed := strings.Join(out, "\n")
		if strings.Contains(printed, "FAILED: ") || !printsQuoted(block[2], out) {
			t.Fatalf("%sprints\n%s", block[1], printed)
		}
	}
	if jobs := sh.run("jobs -r"); len(jobs) > 0 {
		t.Errorf("still running: %q", jobs)
	}
}

// printsQuoted reports whether out has a line for each text that the sentence quotes, in their order.
func printsQuoted(sentence string, out []string) bool {
	for _, quoted := range regexp.MustCompile("`(.*?)`").FindAllStringSubmatch(sentence, -1) {
		i := slices.Index(out, quoted[1])
		if i < 0 {
			return false
		}
		out = out[i+1:]
	}
	return true
}

// The README begins with a whole program of a dozen lines, and its first listings are what its commands run.
func TestReadmeListings(t *testing.T) {
	listings := docBlock.FindAllStringSubmatch(docPages(t)["README.md"], 2)
	service := listings[0][2]
	if !strings.Contains(service, "func main()") || strings.Count(service, "\n") > 12 {
		t.Errorf("the first listing is long, or has no main:\n%s", service)
	}
	wantParagraphs(t, "examples/counter", exampleFile(t, "counter/main.go"), service)
	wantParagraphs(t, "examples/hello", exampleFile(t, "hello/main.go"), listings[1][2])
}

// Interactive zsh passes a comment on as arguments, and refuses a word with "?" that matches no file. Readers paste
// a block of sh whole, and of a console block what follows each "$".
func TestDocCommandsCanBePastedIntoZsh(t *testing.T) {
	block := regexp.MustCompile("(?ms)^ *```(sh|bash|console)\n(.*?)^ *```")
	quoted := regexp.MustCompile(`'[^']*'|"[^"]*"`)
	trap := regexp.MustCompile(`(^|\s)#|\w\?`)
	for page, text := range docPages(t) {
		for _, m := range block.FindAllStringSubmatch(text, -1) {
			for line := range strings.Lines(m[2]) {
				line = strings.TrimSpace(line)
				isCommand := m[1] != "console" || strings.HasPrefix(line, "$ ")
				if isCommand && trap.MatchString(quoted.ReplaceAllString(line, "")) {
					t.Errorf("%s: move the comment out of the command, or quote the URL: %s", page, line)
				}
			}
		}
	}
}

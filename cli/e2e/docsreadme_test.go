package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

var shellBlock = regexp.MustCompile("(?ms)^```sh\n(.*?)^```$")

// TestReadmeCommands pastes the README's blocks into one shell, and repeats none of them. Each command must succeed,
// and the comments must be printed in their order. Only ports and the place of binaries differ. The first block is
// left out: it installs ringcore, which this test has, and runs the tests.
func TestReadmeCommands(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	blocks := shellBlock.FindAllStringSubmatch(docPages(t)["README.md"], -1)
	install := regexp.MustCompile(`^go install \./cmd/ringcore .*\nmake test .*\n$`)
	if len(blocks) < 2 || !install.MatchString(blocks[0][1]) {
		t.Fatal("the README does not begin with go install and make test")
	}
	dir := t.TempDir()
	ports := docPorts(freePorts(t, 100))
	sh := newShell(t, checkoutDir(t), "TMPDIR="+dir,
		"RINGCORE_ENDPOINT="+ports.apply("http://127.0.0.1:7402"), fmt.Sprint("RINGCORE_BASE_PORT=", ports))
	sh.patience *= 5 // some blocks compile
	sh.send(`export GOFLAGS="$GOFLAGS -vet=off -ldflags=-s"; exec 2>&1; trap 'echo "FAILED: $BASH_COMMAND"' ERR`)
	sh.send(`sleep() { ((++waits < 120)) || exit; command sleep "$@"; }`) // no loop waits for ever
	adapt := strings.NewReplacer("$(go env GOPATH)/bin", dir, "bin/", dir+"/")
	for _, block := range blocks[1:] {
		out := sh.run(adapt.Replace(ports.apply(block[1])))
		printed := strings.Join(out, "\n")
		if strings.Contains(printed, "FAILED: ") || !printsComments(block[1], out) {
			t.Fatalf("%sprints\n%s", block[1], printed)
		}
	}
	if jobs := sh.run("jobs -r"); len(jobs) > 0 {
		t.Errorf("still running: %q", jobs)
	}
}

// printsComments reports whether out has the text of each comment line of block, in their order.
func printsComments(block string, out []string) bool {
	for line := range strings.SplitSeq(block, "\n") {
		want, isComment := strings.CutPrefix(line, "# ")
		if !isComment {
			continue
		}
		i := slices.Index(out, want)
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

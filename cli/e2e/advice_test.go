package e2e

import (
	"fmt"
	"go/scanner"
	"go/token"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/cli/internal/commands"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// recommended is the command in text that begins with "ringcore " + verb and ends with its line.
func recommended(text, verb string) string {
	line := regexp.MustCompile(`ringcore ` + verb + `.*`).FindString(text)
	return strings.TrimSuffix(line, " (refused)")
}

// paste runs a recommended command exactly as printed, and returns its output.
func (rc operator) paste(text, verb string) string {
	rc.t.Helper()
	line := recommended(text, verb)
	if !strings.Contains(line, "--endpoint") && !strings.Contains(line, "--data-dir") {
		rc.t.Fatalf("no %q that is addressed to this cluster in:\n%s", verb, text)
	}
	if !regexp.MustCompile(`^[\w ./:=,-]+$`).MatchString(line) {
		rc.t.Fatalf("a shell would not just split this into words: %s", line)
	}
	return rc.ok(strings.Fields(line)[1:]...)
}

// An operator who only pastes what is recommended gets from each state to a healthy cluster.
func TestAdviceRunsAsPrinted(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulateRecovery(t, 3, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		n1, n2, n3 := c.Node(0), c.Node(1), c.Node(2)
		rc = rc.at(n1)
		rc.ok("kv", "put", "k", "v", "--w", "all")
		advice := func(verb string) (status string) {
			t.Helper()
			testcluster.Eventually(t, "status recommends "+verb, func() error {
				status, _, _ = rc.run("cluster", "status", "--endpoint", rc.endpoint)
				if recommended(status, verb) == "" || verb != "recover" && strings.Contains(status, "no leader") {
					return fmt.Errorf("it says:\n%s", status)
				}
				return nil
			})
			return status
		}
		follow := func(verb string) string { return rc.paste(advice(verb), verb) }
		stageJoin := func(name string) *node.Node { // asked the wrong way round
			n := c.Join(testcluster.Named(name), testcluster.Alone)
			_, refusal, _ := rc.run("cluster", "join", n.Info().Addr)
			rc.paste(refusal, "cluster join")
			return n
		}

		rc.at(n2).ok("node", "drain")
		follow("node resume")
		rc.awaitLevel(admin.Healthy)

		c.Crash(stageJoin("gone"))
		follow("cluster clear")
		rc.awaitLevel(admin.Healthy)

		n4 := stageJoin("n4")
		c.Crash(n3)
		rc.awaitLevel(admin.Degraded)
		follow("cluster force-replace n3 n4")
		rc.paste(follow("cluster plan"), "cluster commit")
		rc.awaitLevel(admin.Healthy)
		c.Settle()

		c.Crash(n2)
		c.Crash(n4)
		rc.awaitLevel(admin.Unavailable)
		status := advice("recover")
		if line := recommended(status, "cluster"); line != "" {
			t.Errorf("without a quorum it recommends %s", line)
		}
		c.Stop(n1)
		rc.paste(status, "recover")
		c.Restart(n1)
		follow("cluster force-remove n2")
		follow("cluster force-remove n4")
		rc.paste(follow("cluster plan"), "cluster commit")
		rc.awaitLevel(admin.Healthy)
		c.WantGet("k", "v")
	})
}

func TestAdviceRepeatsTheEndpoint(t *testing.T) {
	a := &base.App{Streams: base.Streams{Out: io.Discard, Err: io.Discard}, Getenv: func(string) string { return "" }}
	commands.Run(t.Context(), a, []string{"version", "--endpoint", "E"})
	for _, text := range []string{
		"ringcore cluster plan@ shows what would, ringcore cluster commit --plan 5a@ does it.",
		`unknown command "lave" for "ringcore cluster"`,
		"see ringcore transfers@",
		"see `ringcore cluster status@`.",
		"ringcore cluster force-remove db-1.example --stopped@ removes it",
		"ringcore cluster join 10.0.0.1:7400 --endpoint http://other:7402",
		"ringcore cluster join [::1]:7400 --endpoint http://[::1]:7412",
		"run ringcore bucket set default exact=true@ first",
		"run ringcore bucket set a$b{ü} exact=false siblings=true@ (refused)",
		"run ringcore bucket set 'my bucket' exact=true@, and try again",
		"run ringcore service set counter replicas=3@ first",
		"ringcore node resume@ ends that, as does ringcore node resume n2@.",
		"see ringcore cluster plan@ and ringcore cluster status@",
		"ringcore cluster commit --plan=5a@ does it",
		"pass the folder that ringcore backup has made",
		"ringcore recover --data-dir d --yes; ringcore cluster --help; ringcore is a program",
	} {
		if got, want := a.Addressed(strings.ReplaceAll(text, "@", "")), strings.ReplaceAll(text, "@", " --endpoint E"); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

// Every command that a string of the product mentions exists, with its flags.
func TestMentionedCommandsExist(t *testing.T) {
	root := commands.Root(&base.App{Getenv: func(string) string { return "" }})
	checked := 0
	check := func(path, found string) {
		words := strings.Fields(found)
		cmd, end := base.CommandIn(root, words)
		if !cmd.HasParent() {
			return // prose about the program
		}
		checked++
		for _, word := range words[:end] {
			if name, ok := strings.CutPrefix(word, "--"); ok && name != "help" && name != "" && !strings.Contains(name, "%") && cmd.Flag(name) == nil {
				t.Errorf("%s: %q: no flag %s", path, found, word)
			}
		}
		if cmd.HasSubCommands() && cmd.Args == nil && end < len(words) && !strings.Contains(found, "--help") && words[end] != "%s" {
			t.Errorf("%s: %q: no command %s", path, found, words[end])
		}
	}
	err := filepath.WalkDir("../..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		src, err := os.ReadFile(path)
		var s scanner.Scanner
		s.Init(token.NewFileSet().AddFile(path, -1, len(src)), src, nil, 0)
		for _, tok, lit := s.Scan(); tok != token.EOF; _, tok, lit = s.Scan() {
			text, _ := strconv.Unquote(lit)
			for _, found := range base.Mention.FindAllString(text, -1) {
				check(path, found)
			}
		}
		return err
	})
	if err != nil || checked < 50 {
		t.Errorf("%d commands checked: %v", checked, err)
	}
}

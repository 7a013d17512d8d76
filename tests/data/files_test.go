package data

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// filePage is the table of files in docs/maintainers/formats.md.
type filePage struct {
	paths []string // as the page has them
	seen  map[string]bool
}

func readFilePage(t *testing.T) *filePage {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("..", "..", "docs", "maintainers", "formats.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, files, _ := strings.Cut(string(b), "\n## Files\n")
	files, _, _ = strings.Cut(files, "\n## ")
	p := &filePage{seen: make(map[string]bool)}
	for _, row := range regexp.MustCompile("(?m)^\\| (`[^|]+`) \\|").FindAllStringSubmatch(files, -1) {
		for _, path := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(row[1], -1) {
			p.paths = append(p.paths, path[1])
		}
	}
	return p
}

// matches reports whether the page's path stands for the file.
func (p *filePage) matches(path, file string) bool {
	form := regexp.QuoteMeta(path)
	for place, digits := range map[string]string{
		"<cluster>": "[0-9a-f]{32}", "<node>": "[0-9a-f]{16}", "<service>": "[a-z]+", "<n>": "[0-9]+", "<segment>": "[0-9a-f]{16}",
		"<file>": "[0-9a-f]+", "<session>": "[0-9a-f-]+", "<snapshot>": "[0-9-]+", "…": ".+",
	} {
		form = strings.ReplaceAll(form, place, digits)
	}
	return regexp.MustCompile("^" + form + "$").MatchString(file)
}

// walk fails for a file in dir that the page does not have.
func (p *filePage) walk(t *testing.T, dir string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil // it has gone meanwhile
		}
		if err != nil || d.IsDir() {
			return err
		}
		file, err := filepath.Rel(dir, path)
		known := false
		for _, path := range p.paths {
			if p.matches(path, filepath.ToSlash(file)) {
				known, p.seen[path] = true, true
			}
		}
		if !known {
			t.Errorf("docs/maintainers/formats.md does not have %s", file)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// Nodes that serve, stand in for one that is down and hand partitions over have no file that docs/maintainers/formats.md
// does not describe.
func TestFilesAreDescribed(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulate(t, 0, node.Config{Buckets: "quorum"}, func(t *testing.T, c *cluster) {
		var holding atomic.Bool // transfers keep their staging files until resume
		held, resume := context.WithCancel(t.Context())
		defer resume()
		hold := func(s *testcluster.Spec) {
			s.Failpoint = func(p wire.Failpoint) error {
				if p == wire.SourceFolded && holding.Load() {
					<-held.Done()
				}
				return nil
			}
		}
		n1, _, n3 := c.Join(hold), c.Join(hold), c.Join(hold)
		c.Settle()
		page := readFilePage(t)
		awaitFile := func(suffix string) {
			await(t, "a file "+suffix, func() (any, bool) {
				for _, n := range c.Nodes() {
					page.walk(t, c.Dir(n))
				}
				return page.seen, slices.ContainsFunc(page.paths, func(p string) bool { return page.seen[p] && strings.HasSuffix(p, suffix) })
			})
		}
		c.Fill(20, strings.Repeat("v", 40_000))
		c.Put("large", strings.Repeat("v", 5<<20)) // only a large file has a schedule of expiry
		awaitFile("")
		c.Stop(n3)
		c.Fill(4, strings.Repeat("w", 40_000))
		awaitFile("hints/p<n>.<node>.bolt")
		c.Restart(n3)
		holding.Store(true)
		c.Join()
		awaitFile(".staging")
		resume()
		c.Settle()
		setBucket(t, n1, "default", exact(true))
		awaitConverted(t, c)
		awaitFile("")
		c.Resize(16)
		awaitFile("vnodes-<n>/…")
		rare := regexp.MustCompile(`/snapshots/|\.aside$|\.tmp$|raft-<n>|^handlers/|alarms|interim|fork`)
		for _, path := range page.paths {
			if !rare.MatchString(path) && !page.seen[path] {
				t.Errorf("docs/maintainers/formats.md has %s, which was not seen", path)
			}
		}
	})
}

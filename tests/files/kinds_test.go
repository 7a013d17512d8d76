package files

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// kind is a kind of file or folder in a data directory.
type kind struct {
	path    string      // as in docs/maintainers/formats.md
	folder  bool        // it is no file
	prepare func(*site) // has the running nodes make it; nil if they always do
	plant   string      // if not empty, a node that has none gets an empty store under this name
	byTest  string      // the test that tries it instead of the sweep, since simulated nodes do not use it
	records bool        // records may be lost if every copy of it is
}

const (
	cluster = "clusters/<cluster>"
	raft    = cluster + "/raft"
	vnodes  = cluster + "/vnodes"
)

var kinds = []kind{
	{path: "LOCK"},
	{path: "node.json"},
	{path: "….tmp", plant: vnodes + "/kv/p0001.bolt.tmp"},
	{path: "handlers", folder: true, byTest: "contain.TestRememberAfterDamage"},
	{path: "handlers/running", byTest: "contain.TestRememberAfterDamage"},
	{path: "handlers/….json", byTest: "contain.TestRememberAfterDamage"},
	{path: "handlers/crash-….txt", byTest: "contain.TestRememberAfterDamage"},
	{path: "clusters", folder: true, records: true},
	{path: cluster, folder: true, records: true},
	{path: cluster + "/state.json"},
	{path: cluster + "/vote.json"},
	{path: cluster + "/fork.json", plant: cluster + "/fork.json"},
	{path: cluster + "/horizon", plant: cluster + "/horizon"},
	{path: cluster + "/peers.json", plant: cluster + "/peers.json"},
	{path: cluster + "/events.json", plant: cluster + "/events.json"},
	{path: cluster + "/history.jsonl", plant: cluster + "/history.jsonl"},
	{path: cluster + "/alarms.json", plant: cluster + "/alarms.json"},
	{path: raft, folder: true},
	{path: raft + "/log.bolt"},
	{path: raft + "/snapshots", folder: true, prepare: (*site).takeSnapshots},
	{path: raft + "/snapshots/<snapshot>", folder: true, prepare: (*site).takeSnapshots},
	{path: raft + "/snapshots/<snapshot>/meta.json", prepare: (*site).takeSnapshots},
	{path: raft + "/snapshots/<snapshot>/state.bin", prepare: (*site).takeSnapshots},
	{path: raft + "-<n>/…", folder: true, prepare: (*site).beginGeneration},
	{path: vnodes, folder: true, records: true},
	{path: vnodes + "-<n>/…", folder: true, records: true, prepare: func(s *site) { s.Resize(2 * partitions) }},
	{path: vnodes + "/journal.bolt"},
	{path: vnodes + "/log", folder: true, records: true},
	{path: vnodes + "/log/<segment>.segment", records: true},
	{path: vnodes + "/_consensus", folder: true},
	{path: vnodes + "/_consensus/log.bolt"},
	{path: vnodes + "/_consensus/interim.bolt", plant: vnodes + "/_consensus/interim.bolt"},
	{path: vnodes + "/<service>", folder: true, records: true},
	{path: vnodes + "/<service>/p<n>.bolt", records: true},
	{path: vnodes + "/<service>/p<n>.<session>.staging", plant: vnodes + "/kv/p0001.fill-1.staging"},
	{path: vnodes + "/<service>/p<n>.bolt.aside", plant: vnodes + "/kv/p0001.bolt.aside"},
	{path: vnodes + "/<service>/hints", folder: true, prepare: (*site).keepHints},
	{path: vnodes + "/<service>/hints/p<n>.<node>.bolt", prepare: (*site).keepHints},
	{path: vnodes + "/@expiry", folder: true, plant: vnodes + "/@expiry/0000000000000002"},
	{path: vnodes + "/@expiry/<file>", plant: vnodes + "/@expiry/0000000000000002"},
}

var placeholders = strings.NewReplacer(
	"<cluster>", "[0-9a-f]{32}", "<node>", "[0-9a-f]{16}", "<n>", "[0-9]+", "<service>", "(kv|register)",
	"<snapshot>", "[0-9-]+", "<segment>", "[0-9a-f]+", "<session>", "[^/.]+", "<file>", "[^/]+", "/…", "", "…", ".*",
)

// pattern matches the paths of the kind below a data directory.
func (k *kind) pattern() string { return "^" + placeholders.Replace(regexp.QuoteMeta(k.path)) + "$" }

func (k *kind) name() string {
	return strings.NewReplacer(cluster+"/", "", "/", ":", "<", "", ">", "").Replace(k.path)
}

// below lists all files and folders below dir, as paths relative to it.
func below(dir string) (paths []string) {
	_ = fs.WalkDir(os.DirFS(dir), ".", func(path string, _ fs.DirEntry, _ error) error { // a running node may delete some
		paths = append(paths, path)
		return nil
	})
	return paths[1:]
}

// find returns the files of the kind in a data directory.
func (k *kind) find(dir string) (paths []string) {
	pattern := regexp.MustCompile(k.pattern())
	for _, path := range below(dir) {
		if pattern.MatchString(path) {
			paths = append(paths, filepath.Join(dir, path))
		}
	}
	return paths
}

var anyKind = func() *regexp.Regexp {
	var all []string
	for _, k := range kinds {
		all = append(all, k.pattern())
	}
	return regexp.MustCompile(strings.Join(all, "|"))
}()

var numbered = regexp.MustCompile(`/(raft|vnodes)-[0-9]+/`)

// wantKnownKinds fails if a data directory has something that the sweep does not try.
func wantKnownKinds(t *testing.T, dir string) {
	t.Helper()
	for _, path := range below(dir) {
		if !anyKind.MatchString(numbered.ReplaceAllString(path, "/$1/")) {
			t.Errorf("%s is of no kind that the sweep knows: add one, and a row to formats.md and to the playbook", path)
		}
	}
}

func TestSweepHasEachKindOfTheFormats(t *testing.T) {
	page, err := os.ReadFile("../../docs/maintainers/formats.md")
	if err != nil {
		t.Fatal(err)
	}
	_, files, _ := strings.Cut(string(page), "\n## Files\n")
	files, _, _ = strings.Cut(files, "\n## ")
	var listed []string
	for _, row := range regexp.MustCompile("(?m)^\\| (`[^|]*) \\|").FindAllStringSubmatch(files, -1) {
		listed = append(listed, strings.Split(strings.ReplaceAll(row[1], "`", ""), ", ")...)
	}
	for _, path := range listed {
		if !slices.ContainsFunc(kinds, func(k kind) bool { return k.path == path }) {
			t.Errorf("the sweep lacks %s", path)
		}
	}
	for _, k := range kinds {
		if !k.folder && !slices.Contains(listed, k.path) {
			t.Errorf("formats.md lacks %s", k.path)
		}
	}
}

// plantIn gives a data directory the file of k.plant, unless it has one of the kind.
func (k *kind) plantIn(s *site, dir string) {
	if k.plant == "" || len(k.find(dir)) > 0 {
		return
	}
	path := filepath.Join(dir, strings.Replace(k.plant, "<cluster>", s.id, 1))
	scratch := testenv.MemoryDir(s.t)
	disk, err := storage.OpenDisk(scratch, storage.Options{})
	s.Must(err)
	_, err = disk.Create(storage.Identity{ClusterID: s.id, Service: "kv", Partition: 1}, "kv/p0001.bolt")
	s.Must(errors.Join(err, disk.Close()))
	content, err := os.ReadFile(filepath.Join(scratch, "kv", "p0001.bolt"))
	s.Must(err)
	s.Must(os.MkdirAll(filepath.Dir(path), 0o700))
	s.Must(os.WriteFile(path, content, 0o600))
}

// takeSnapshots restarts the nodes so that raft takes snapshots often, and returns when each has one.
func (s *site) takeSnapshots() {
	for _, n := range s.members {
		s.Restart(n, func(spec *testcluster.Spec) { spec.RaftSnapshotAfter = 4 })
	}
	s.AwaitHealthy()
	for range 5 {
		s.changeMetadata(s.Node(0))
	}
	for _, n := range s.Nodes() {
		testcluster.Eventually(s.t, "a snapshot", func() error {
			if n.Parts().Meta.Figures().Snapshots == 0 {
				return fmt.Errorf("%s has none", n.Name())
			}
			return nil
		})
	}
}

// beginGeneration has the cluster recovered, after raft's folder was lost on all nodes.
func (s *site) beginGeneration() {
	for _, n := range s.members {
		s.Stop(n)
		s.Must(os.RemoveAll(one(s.t, s.Dir(n), "clusters/*/raft")))
	}
	_, err := node.Recover(s.t.Context(), node.Env{Network: s.Network()}, s.Dir(s.members[0]), true, false)
	s.Must(err)
	s.startAll()
	s.wantHealed()
}

// keepHints has a fourth node stop, and the others keep writes for it.
func (s *site) keepHints() {
	away := s.Join()
	s.Settle()
	s.Stop(away)
	s.away = append(s.away, away)
	s.AwaitLevel(s.Node(0), "degraded", "cannot be reached")
	for range 4 {
		s.write()
	}
}

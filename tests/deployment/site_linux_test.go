package deployment

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/deployed"
)

const archiveURL = "/archive/shop"

// platform is Kubernetes or Compose.
type platform interface {
	Nodes() []string
	Instance(node string) *deployed.Instance
	Volume(node string) string
	Start(node string)
	Kill(node string)
	Addr(port int) string

	install()
	startArchiver() *deployed.Instance
	deploy(image string, nodes int) // replaces so many nodes in turn
	admin(line string) (string, error)
	credentials() (dir, serverName string)
	scrapeConfig() string
	recoverThirdNode()
}

// site is the deployment of one scenario.
type site struct {
	*deployed.World
	platform
	t          *testing.T
	released   bool // the files are those of the release
	diskless   bool // kubernetes-diskless.yaml is used in place of kubernetes.yaml
	archiveKey string
	clusterID  string
	archiver   *deployed.Instance
	standby    *kubernetes
	load       *load
}

func newSite(t *testing.T, scenario string) *site {
	key, err := age.GenerateX25519Identity()
	must(t, err)
	s := &site{World: deployed.NewWorld(t), t: t, archiveKey: key.String()}
	must(t, json.Unmarshal([]byte(read(t, s.Dir, "..", "images.json")), &s.Images))
	if strings.HasPrefix(scenario, "compose") {
		s.platform = &compose{s.Project(), s}
	} else {
		s.platform = newKubernetes(s, "default")
	}
	return s
}

// file returns one of deploy/.
func (s *site) file(name string) string {
	if s.diskless && name == "kubernetes.yaml" {
		name = "kubernetes-diskless.yaml"
	}
	if s.released {
		return read(s.t, provided(s.t, "released"), "deploy", name)
	}
	return openToEndUsers.Replace(read(s.t, s.Dir, "..", "shop", "deploy", name))
}

// openToEndUsers is the operator's step that the manual describes.
var openToEndUsers = strings.NewReplacer(`"127.0.0.1:7404"`, `"0.0.0.0:7404"`, "# - ports: [{port: 7404}]", "- ports: [{port: 7404}]")

// begin installs the cluster, its archiver and its standby, and starts the load.
func (s *site) begin() {
	s.install()
	s.awaitHealthy()
	s.clusterID = clusterIn(s.Volume(s.Nodes()[0]))
	s.archiver = s.startArchiver()
	s.Await("the archive", func() error { return mentions(s.archiver.Log(), "base") })

	s.released = false // a standby is upgraded first
	s.standby = newKubernetes(s, "standby")
	s.standby.install()
	s.pass(2 * time.Second) // for the balancers
	steps := headerCommands(s.file("kubernetes-archiver.yaml"))
	s.standby.follow(steps[:len(steps)-1]) // the secrets
	s.standby.Apply(s.file("kubernetes-follower.yaml"))
	s.awaitStandby()
	s.load = startLoad(s)
	s.pass(5 * time.Second)
}

// found runs cluster init, after it has seen that the nodes wait for that, and say so.
func (s *site) found(p platform, init func() (string, error)) {
	if s.released {
		return
	}
	for _, node := range p.Nodes() {
		s.Await(node+" to name the command", func() error { return mentions(p.Instance(node).Log(), "ringcore cluster init") })
		if p.Instance(node).Ready() || clusterIn(p.Volume(node)) != "" {
			s.t.Fatalf("%s has not waited for cluster init", node)
		}
	}
	s.Await("cluster init", func() error {
		_, err := init()
		return err
	})
}

// end checks that both clusters have all that was acknowledged.
func (s *site) end() {
	s.awaitHealthy()
	s.pass(5 * time.Second)
	s.load.stop()
	s.wantOneCluster()
	if s.Addr(publicPort) == "" {
		s.t.Error("end users have no address")
	}
	s.load.verify(s.load.primary)
	s.awaitStandby()
	s.load.verify(s.load.standby)
}

func (s *site) awaitStandby() {
	s.Await("the standby", func() error {
		_, err := s.standby.admin("ringcore standby wait --wait-timeout 20s")
		return err
	})
}

// pass lets the load run.
func (s *site) pass(d time.Duration) { system.Sleep(s.t.Context(), d) }

// do runs an operator's command, which must succeed.
func (s *site) do(line string) string {
	s.t.Helper()
	s.Logf("$ %s", line)
	out, err := s.admin(line)
	must(s.t, err)
	return out
}

// awaitHealthy waits until all nodes are ready members, and no data moves.
func (s *site) awaitHealthy() {
	for _, node := range s.Nodes() {
		s.Instance(node).AwaitReady()
	}
	s.Await("a healthy cluster", func() error {
		out, err := s.admin("ringcore cluster status -o json")
		var status struct {
			Members []struct {
				Status       string
				Slots        int
				PendingSlots int `json:"pending_slots"`
			}
		}
		if err := errors.Join(err, json.Unmarshal([]byte(out), &status)); err != nil {
			return err
		}
		settled := 0
		for _, m := range status.Members {
			if m.Status == "valid" && m.Slots > 0 && m.Slots == m.PendingSlots {
				settled++
			}
		}
		if settled != len(s.Nodes()) {
			return fmt.Errorf("the members are %+v", status.Members)
		}
		return nil
	})
	s.Logf("the cluster is healthy")
}

// clusterIn returns the ID of the cluster whose node has a volume; "" if there is none.
func clusterIn(volume string) string {
	var identity struct {
		ID string `json:"cluster_id"`
	}
	text, _ := os.ReadFile(filepath.Join(volume, "node.json"))
	json.Unmarshal(text, &identity)
	return identity.ID
}

func (s *site) wantOneCluster() {
	s.t.Helper()
	if s.clusterID == "" {
		s.t.Fatal("node.json names no cluster")
	}
	for _, node := range s.Nodes() {
		if id := clusterIn(s.Volume(node)); id != "" && id != s.clusterID {
			s.t.Fatalf("%s is in the cluster %s, and not in %s", node, id, s.clusterID)
		}
	}
}

func mentions(text, want string) error {
	if !strings.Contains(text, want) {
		return fmt.Errorf("%q is not in: %s", want, text[max(0, len(text)-2000):])
	}
	return nil
}

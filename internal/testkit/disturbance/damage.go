package disturbance

import (
	"io/fs"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// scrubTime is how long the scrub needs to find damage that no read has found. No other copy may be lost before.
const scrubTime = 45 * time.Second

var damage = []Row{
	{Name: "damaged file", Kind: Damage, Hits: AnyNode, Reach: Fails, Erases: One, Needs: Disk, Lasts: scrubTime, begin: func(s *scene) {
		s.whileDown(func() {
			path := testcluster.Pick(s.rand, s.filesIn(s.folder(s.victim, "vnodes*")))
			at, err := FlipBit(s.rand, path)
			s.c.Must(err)
			s.c.Logf("flip a bit at %d in %s", at, path)
		})
	}},
	{Name: "missing file", Kind: Damage, Hits: AnyNode, Reach: Fails, Erases: One, Needs: Disk, begin: func(s *scene) {
		s.whileDown(func() { s.remove(testcluster.Pick(s.rand, s.filesIn(s.folder(s.victim, "vnodes*")))) })
	}},
	{Name: "missing records", Kind: Damage, Hits: AnyNode, Reach: Fails, Erases: One, Needs: Disk, begin: func(s *scene) {
		s.whileDown(func() { s.remove(s.folder(s.victim, "vnodes*")) })
	}},
	{
		Name: "missing raft folder", Kind: Damage, Hits: AnyNode, Reach: Fails, Ends: One, LosesVoter: true, Needs: Disk | ThreeNodes,
		begin: loseRaftFolder,
	},
	{
		Name: "swapped volume", Kind: Damage, Hits: AnyNode, Reach: Fails, Erases: One, LosesVoter: true, Needs: Disk | ThreeNodes,
		Lasts: 20 * time.Second, begin: swapVolume,
	},
	{Name: "wipe", Kind: Damage, Hits: AnyNode, Reach: Fails, Erases: One, LosesVoter: true, Needs: ThreeNodes, begin: wipe},
	{
		Name: "accepted loss", Kind: Damage, Hits: AnyNode, Reach: Disrupts, Needs: Disk | ThreeReplicas | Calm,
		Routes: []string{"POST /v1/cluster/accept-loss"}, begin: acceptLoss,
	},
	{Name: "recover", Kind: Damage, Hits: AnyNode, Reach: Disrupts, LosesVoter: true, Needs: Disk | Calm, begin: recoverRaft},
}

// whileDown stops or kills the victim, harms its files, and starts it again.
func (s *scene) whileDown(harm func()) {
	if s.rand.IntN(2) == 0 {
		_ = s.c.TryStop(s.victim) // its disk may be failing
	} else {
		s.c.Kill(s.victim)
	}
	harm()
	time.Sleep(s.between(300*time.Millisecond, 10*time.Second))
	_, _ = s.c.TryRestart(s.victim) // it may fail on another fault; Heal tries again
}

// folders returns those of a node's cluster whose names match, sorted by name. A later ring or generation adds a suffix.
func (s *scene) folders(n *node.Node, pattern string) []string {
	folders, _ := filepath.Glob(filepath.Join(s.c.Dir(n), "clusters", "*", pattern)) // the patterns are constants
	return folders
}

// folder returns the last of folders, which must exist.
func (s *scene) folder(n *node.Node, pattern string) string {
	folders := s.folders(n, pattern)
	if len(folders) == 0 {
		s.t.Fatalf("%s has no folder %s", n.Name(), pattern)
	}
	return folders[len(folders)-1]
}

// hasRaftFolder is false from the loss of that folder until raft's leader gives the node a new log.
func (s *scene) hasRaftFolder(n *node.Node) bool { return len(s.folders(n, "raft*")) > 0 }

func loseRaftFolder(s *scene) {
	s.whileDown(func() {
		if s.hasRaftFolder(s.victim) {
			s.remove(s.folder(s.victim, "raft*"))
		}
	})
}

func (s *scene) filesIn(folder string) (files []string) {
	s.c.Must(filepath.WalkDir(folder, func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			files = append(files, path)
		}
		return err
	}))
	return files
}

func (s *scene) remove(path string) {
	s.c.Logf("delete %s", path)
	s.c.Must(os.RemoveAll(path))
}

// FlipBit changes a byte of a file that is not zero, since most of a small file is unused. It returns the byte's offset.
func FlipBit(r *rand.Rand, path string) (at int, _ error) {
	content, err := os.ReadFile(path)
	if err != nil || len(content) == 0 {
		return 0, err
	}
	seen := 0
	for i, b := range content {
		if b == 0 {
			continue
		}
		seen++
		if r.IntN(seen) == 0 {
			at = i
		}
	}
	content[at] ^= 1 << r.IntN(8)
	return at, os.WriteFile(path, content, 0o600)
}

// swapVolume runs a node on an empty folder for a while, as if a volume had not been mounted. Then the volume returns.
func swapVolume(s *scene) {
	pattern := "vnodes*"
	volume := filepath.Join(testenv.MemoryDir(s.t), "volume")
	s.whileDown(func() {
		if s.hasRaftFolder(s.victim) && s.rand.IntN(3) == 0 {
			pattern = "raft*"
		}
		mountPoint := s.folder(s.victim, pattern)
		s.c.Logf("unmount %s", mountPoint)
		s.c.Must(os.Rename(mountPoint, volume))
		s.c.Must(os.Mkdir(mountPoint, 0o700))
	})
	time.Sleep(s.between(100*time.Millisecond, 20*time.Second))
	s.whileDown(func() {
		mountPoint := s.folder(s.victim, pattern)
		s.c.Logf("mount %s", mountPoint)
		s.c.Must(os.RemoveAll(mountPoint))
		s.c.Must(os.Rename(volume, mountPoint))
	})
}

// wipe lets a node come back empty, at its address and under its name, before or after its forced removal.
func wipe(s *scene) {
	s.c.Wipe(s.victim)
	s.DropMember(s.victim)
	if s.rand.IntN(2) == 0 && len(s.Serving()) > 0 { // without a seed it would found a cluster
		_, _ = s.c.TryRestart(s.victim) // it is refused, since its name is taken
	}
	time.Sleep(longDead)
	s.change(admin.ChangeRequest{Kind: "force-remove", Node: s.victim.Name(), Stopped: new(true)})
	s.do("start "+s.victim.Name()+" anew", func(*node.Node) error {
		n, err := s.c.TryRestart(s.victim)
		return s.c.TryReady(n, err)
	})
	s.then(func() { s.AddMember(s.victim) })
}

// acceptLoss takes the records of two nodes, and has the operator accept that. The victim stops first, so each later write is
// on all other replicas, and nothing that was acknowledged is lost.
func acceptLoss(s *scene) {
	losers := []*node.Node{s.victim, testcluster.Pick(s.rand, s.c.Others(s.victim))}
	for _, n := range losers {
		s.c.Stop(n)
		time.Sleep(5 * time.Second)
	}
	for _, n := range losers {
		s.remove(s.folder(n, "vnodes*"))
		_, err := s.c.TryRestart(n)
		s.c.Must(err)
	}
	time.Sleep(15 * time.Second) // all partitions notice
	s.do("accept the loss", func(at *node.Node) error {
		var losses admin.LossesView
		if err := s.send(at, http.MethodGet, "/v1/cluster/losses", nil, &losses); err != nil {
			return err
		}
		if len(losses.Losses) == 0 {
			return nil // the two nodes share no partition that has records
		}
		return s.posting("/v1/cluster/accept-loss", admin.AcceptLossRequest{ID: losses.ID})(at)
	})
	// Until the slots are filled, the data has one copy, and a node that restarts asks the operator again.
	s.c.AwaitHealthy()
}

// recoverRaft has all nodes lose raft's folder, and the operator run ringcore recover on the victim.
func recoverRaft(s *scene) {
	for _, n := range s.Members() {
		s.c.Stop(n)
		s.remove(s.folder(n, "raft*"))
	}
	s.c.Must(s.recoverAt(s.victim))
	s.c.Recover(s.Members()...)
}

package random

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/disturbance"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// raftVoter returns a member that votes in raft.
func (r *run) raftVoter() *node.Node {
	st := r.running().Parts().Meta.State()
	for {
		n := r.member()
		if m, _ := st.MemberByName(n.Name()); m.Voter {
			return n
		}
	}
}

func hasThreeVoters(r *run) bool { return len(r.Members()) >= 3 }

// damageRaft harms one of the files of a voter's metadata, while it runs or is stopped.
func (r *run) damageRaft() {
	const name = "orders"
	siblings := !r.running().Parts().Meta.State().Buckets[name].Siblings
	r.insist("change a bucket", func(at *node.Node) error {
		_, err := at.Admin().SetBucket(r.ctx(), name, wire.BucketChange{Siblings: &siblings})
		return err
	})
	r.hold(time.Second)
	victim := r.raftVoter()
	testcluster.Pick(r.rand, []func(*node.Node){r.c.Stop, r.c.Kill, func(*node.Node) {}})(victim)
	folders, _ := filepath.Glob(filepath.Join(r.c.Dir(victim), "clusters", "*", "raft*"))
	raft := folders[len(folders)-1] // each recovery begins a new one
	files := []string{filepath.Join(raft, "..", "state.json"), filepath.Join(raft, "..", "vote.json")}
	r.c.Must(filepath.WalkDir(raft, func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			files = append(files, path)
		}
		return err
	}))
	switch path, how := testcluster.Pick(r.rand, files), r.rand.IntN(6); how {
	case 0:
		r.c.Logf("delete raft's folder of %s", victim.Name())
		r.c.Must(os.RemoveAll(raft))
	case 1:
		r.c.Logf("truncate %s", path)
		r.c.Must(os.Truncate(path, int64(r.rand.IntN(100))))
	case 2:
		at, err := disturbance.FlipBit(r.rand, path)
		r.c.Must(err)
		r.c.Logf("flip a bit at %d in %s", at, path)
	default: // a command that stays well-formed, so that only a checksum shows the damage
		r.c.Logf("flip a bit in a bucket's name in raft's log of %s", victim.Name())
		path = filepath.Join(raft, "log.bolt")
		content, err := os.ReadFile(path)
		r.c.Must(err)
		r.c.Must(os.WriteFile(path, bytes.ReplaceAll(content, []byte(`"`+name+`"`), []byte(`"n`+name[1:]+`"`)), 0o600))
	}
	r.holdBriefly()
	r.EndFaults()
	r.hold(10 * time.Second) // it votes again before another voter may be lost
	victim = r.c.Named(victim.Name())
	r.offerRaftsLead(victim)
	r.insist("change the metadata", func(*node.Node) error {
		_, err := victim.Admin().SetBucket(r.ctx(), "after-damage", wire.BucketChange{Siblings: &siblings})
		return err
	})
	if buckets := victim.Parts().Meta.State().Buckets; buckets["n"+name[1:]].Siblings || buckets[name].Siblings != siblings {
		r.t.Fatalf("%s has applied a damaged command: its buckets are %v", victim.Name(), buckets)
	}
}

// offerRaftsLead has raft's leaders step down until n leads, if it can. A follower under load fetches each change before its
// own log brings it, so only a leader shows what its log says.
func (r *run) offerRaftsLead(n *node.Node) {
	others := r.c.Others(n)
	drain := func(on bool) {
		for _, other := range others {
			r.insist("drain "+other.Name(), func(*node.Node) error { return other.Parts().Meta.Drain(r.ctx(), on) })
		}
	}
	drain(true)
	r.hold(2 * time.Second)
	drain(false)
}

// wantOneHistory fails if two nodes have different metadata of one epoch.
func (r *run) wantOneHistory() {
	seen := make(map[uint64][]byte)
	for _, n := range r.c.Nodes() {
		if evidence := n.Parts().Meta.Fork(); evidence != "" {
			r.t.Fatalf("%s reports two histories: %s", n.Name(), evidence)
		}
		st := n.Parts().Meta.State()
		got, err := st.Encode()
		r.c.Must(err)
		if other, ok := seen[uint64(st.Epoch)]; ok && !bytes.Equal(got, other) {
			r.t.Fatalf("the metadata has two histories: at epoch %d, %s has\n%s\nand another node has\n%s", st.Epoch, n.Name(), got, other)
		}
		seen[uint64(st.Epoch)] = got
	}
}

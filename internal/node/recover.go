package node

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"path/filepath"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
)

// Survey is what Recover finds and would do.
type Survey struct {
	Name, Dir  string
	ClusterID  string
	Generation uint64     // the generation that recovery would start
	Epoch      uint64     // epoch of the metadata that recovery would start from
	Members    []Survivor // the members that have not left
}

// Survivor is a member as Recover finds it.
type Survivor struct {
	Name, Addr string
	Voter      bool // before the recovery
	Self       bool
	Answers    bool
	Epoch      uint64 // its latest epoch, if it answers
}

// surveyTimeout bounds the question to each member; all are asked at once.
const surveyTimeout = 2 * time.Second

// Recover implements ringcore.Recover.
func Recover(ctx context.Context, env Env, dir string, commit, acceptLoss bool) (Survey, error) {
	d, err := openDir(dir)
	if err != nil {
		return Survey{}, err
	}
	survey, err := d.recover(ctx, env, commit, acceptLoss)
	return survey, errors.Join(err, d.close())
}

func (d *dataDir) recover(ctx context.Context, env Env, commit, acceptLoss bool) (Survey, error) {
	id, err := d.load()
	if err != nil {
		return Survey{}, err
	}
	switch {
	case id.ClusterID == "" || id.Join != nil:
		return Survey{}, wire.Errorf(wire.Refused, "%s holds no node that belongs to a cluster", d.path)
	case id.Left:
		return Survey{}, wire.Errorf(wire.Refused, "node %s has left its cluster: recover on another node", id.Name)
	case id.Outlived != "":
		return Survey{}, wire.Errorf(wire.Refused, "the cluster was recovered on another node already: %s", id.Outlived)
	}
	folder := d.cluster(id.ClusterID)
	st, err := metadata.Load(folder)
	if err != nil {
		return Survey{}, err
	}
	if st == nil {
		return Survey{}, wire.Errorf(wire.Refused, "%s holds no metadata of cluster %s: recover on another node", d.path, id.ClusterID)
	}
	held, err := host.HeldEpoch(filepath.Join(folder, "vnodes"))
	if err != nil {
		return Survey{}, err
	}
	next, err := metadata.Recovered(st, id.NodeID)
	if err != nil {
		return Survey{}, err
	}
	survey := Survey{Name: id.Name, Dir: d.path, ClusterID: id.ClusterID, Generation: next.Generation().N, Epoch: uint64(st.Epoch)}
	trust, err := id.lastTrust()
	if err != nil {
		return Survey{}, err
	}
	found, untrusted := askMembers(ctx, dataplane.Identity{Trust: trust, Network: env.Network}, st, id.NodeID, openBook(filepath.Join(folder, "peers.json"), slog.New(slog.DiscardHandler)))
	voters, alive := 0, 0
	var refusal, behind error
	for _, m := range st.Members {
		if m.Gone() {
			continue
		}
		i, answers := found[m.ID]
		s := Survivor{Name: m.Name, Addr: m.Addr, Voter: m.Voter, Self: m.ID == id.NodeID, Answers: answers, Epoch: i.Epoch}
		if survey.Members = append(survey.Members, s); m.Voter {
			voters++
			if answers || s.Self {
				alive++
			}
		}
		switch {
		case i.Generation.N > st.Generation().N:
			refusal = wire.Errorf(wire.Refused, "the cluster was recovered already, as %s says: start this node, and it follows", m.Name)
		case behind == nil && i.Epoch > uint64(st.Epoch):
			behind = wire.Errorf(wire.DataLoss, "%s knows changes up to epoch %d, this node up to %d: recover there, so that none is lost", m.Name, i.Epoch, st.Epoch)
		}
	}
	if behind == nil && held > st.Epoch { // slots have moved since, and the copies that they came from are deleted
		behind = wire.Errorf(wire.DataLoss, "the records here are of epoch %d, and a crash has left metadata of epoch %d only: recover on another node, or start this one "+
			"and the others that are left, until they have told each other what they know", held, st.Epoch)
	}
	if refusal == nil && alive > voters/2 {
		refusal = wire.Errorf(wire.Refused, "%d of %d voters are there, this one counted: that is a majority, and nothing is lost; start this node", alive, voters)
	}
	if refusal == nil && !acceptLoss {
		refusal = cmp.Or(behind, untrusted)
	}
	if refusal != nil || !commit {
		return survey, refusal
	}
	return survey, metadata.Found(folder, next)
}

// askMembers probes the other members of st concurrently. The error names a member whose probe
// failed on a certificate, and which may therefore still be running.
func askMembers(ctx context.Context, who dataplane.Identity, st *metadata.State, self ring.NodeID, book *addressBook) (found map[ring.NodeID]wire.Introduction, untrusted error) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	var mu sync.Mutex
	var asked sync.WaitGroup
	found = make(map[ring.NodeID]wire.Introduction)
	for _, m := range st.Members {
		if m.ID == self || m.Gone() {
			continue
		}
		addrs := []string{m.Addr}
		if i, ok := book.get(m.ID); ok && i.Addr != m.Addr {
			addrs = append(addrs, i.Addr)
		}
		asked.Go(func() {
			i, err := probeMember(ctx, who, addrs, st.ClusterID, m.ID)
			mu.Lock()
			defer mu.Unlock()
			if i.NodeID != "" {
				found[m.ID] = i
			} else if err != nil {
				untrusted = wire.Errorf(wire.DataLoss, "%s may be running, and a recovery would then split the cluster: "+
					"give this node the cluster's current certificates and start it (%v)", m.Name, err)
			}
		})
	}
	asked.Wait()
	return found, untrusted
}

// probeMember returns the introduction of member id from the first of addrs where it answers.
func probeMember(ctx context.Context, who dataplane.Identity, addrs []string, cluster string, id ring.NodeID) (_ wire.Introduction, untrusted error) {
	for _, addr := range addrs {
		if _, _, err := net.SplitHostPort(addr); err != nil {
			continue
		}
		i, err := introduceTo(ctx, addr, who, wire.Introduction{})
		if err == nil && i.ClusterID == cluster && i.NodeID == string(id) {
			return i.Introduction, nil
		}
		if dataplane.IsUntrusted(err) {
			untrusted = err
		}
	}
	return wire.Introduction{}, untrusted
}

package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"github.com/ringcore/ringcore/internal/platform/datadir"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
)

// errLostState reports a state.json that is missing, damaged or another cluster's.
var errLostState = errors.New("this node's copy of the cluster's metadata is lost")

// loadState reads the state.json of a cluster that the node is a member of.
func (d *dataDir) loadState(cluster string) (*metadata.State, error) {
	path := filepath.Join(d.cluster(cluster), "state.json")
	st, err := metadata.Load(d.cluster(cluster))
	switch {
	case errors.Is(err, metadata.ErrCorruptState):
		return nil, fmt.Errorf("%w: %w", errLostState, err)
	case err != nil:
		return nil, fmt.Errorf("open the cluster's metadata: %w", err)
	case st == nil:
		return nil, fmt.Errorf("%w: %s is missing", errLostState, path)
	case st.ClusterID != cluster:
		return nil, fmt.Errorf("%w: %s is that of cluster %s", errLostState, path, st.ClusterID)
	}
	return st, nil
}

// replaceLostState fetches state.json from another member, if it is lost. All members have the same, and it may lag, so any
// copy will do. The node's own raft log would not, because that does not say which entries are committed.
func (n *Node) replaceLostState(ctx context.Context) error {
	folder := n.dir.cluster(n.id.ClusterID)
	_, loss := n.dir.loadState(n.id.ClusterID)
	if !errors.Is(loss, errLostState) {
		return loss
	}
	if err := n.checkOwnCluster(); err != nil {
		return err
	}
	st, err := n.fetchState(ctx, folder)
	if err != nil {
		return fmt.Errorf("%w, and no other member has sent it (%w). If a volume is not mounted, mount it. Otherwise start the other "+
			"members first, and name them in --join if this node does not know their addresses. "+
			"If there is no other member, or none can start, run: %s", loss, err, recoverCommand(n.dir.path))
	}
	held, _ := host.HeldEpoch(filepath.Join(folder, "vnodes")) // the host deals with a damaged journal
	if g := held.Generation(); held > 0 && g < st.Generation().N && held > st.Recoveries[g].From {
		return staleError(n.dir.path, fmt.Sprintf("they are of epoch %d, and the cluster has gone on from epoch %d", held, st.Recoveries[g].From))
	}
	if err := makeClusterFolder(folder); err != nil {
		return err
	}
	n.log.Error("the cluster's metadata was fetched from another member", "err", loss)
	return metadata.Found(folder, st)
}

// checkOwnCluster refuses a node.json whose cluster has no folder here, while another cluster has one.
func (n *Node) checkOwnCluster() error {
	folders := system.Glob(n.dir.path, "clusters/*/state.json")
	if _, err := os.Stat(n.dir.cluster(n.id.ClusterID)); err == nil || len(folders) == 0 || n.id.Home != "" {
		return nil
	}
	return fmt.Errorf("%s cannot be used: %w. node.json says that this node is of cluster %s. If the wrong volume is mounted, "+
		"or node.json was copied here, put the right one back. If this node's own folder is lost, move the other away, and start the node again",
		filepath.Dir(folders[0]), datadir.ErrForeign, n.id.ClusterID)
}

// fetchState asks the members at their last addresses, and the seeds.
func (n *Node) fetchState(ctx context.Context, folder string) (*metadata.State, error) {
	addrs := slices.Clone(n.cfg.Join)
	for _, i := range openBook(filepath.Join(folder, "peers.json"), slog.New(slog.DiscardHandler)).entries {
		addrs = append(addrs, i.Addr)
	}
	addrs = slices.DeleteFunc(addrs, func(addr string) bool { return addr == n.self().Addr })
	members := n.askSeeds(ctx, addrs, surveyTimeout).those(func(s seed) bool {
		return s.node.ClusterID == n.id.ClusterID && ring.NodeID(s.node.NodeID) != n.nodeID
	})
	slices.SortFunc(members, func(a, b seed) int { return cmp.Compare(b.node.Epoch, a.node.Epoch) })
	err := errors.New("none answers")
	for _, m := range members {
		var reply metadata.JoinReply
		reply, err = n.askToJoin(ctx, m.addr, n.tls.trust(), metadata.JoinRequest{ClusterID: n.id.ClusterID, Member: n.self(), Follow: true})
		if err == nil {
			return metadata.Decode(reply.State)
		}
	}
	return nil, err
}

// recoverCommand is the command that begins a new generation from the stopped node in dir.
func recoverCommand(dir string) string {
	return "ringcore recover --data-dir " + system.ShellWord(absolute(dir)) + " --yes"
}

func absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}

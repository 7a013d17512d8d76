package client

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/leaders"
	"github.com/ringcore/ringcore/internal/membercaps"
	"github.com/ringcore/ringcore/metadata/ring"
)

// view is what the client knows of the cluster. It is never changed, only
// replaced by a newer one.
type view struct {
	clusterID string
	check     uint32 // short form of clusterID
	ring      *ring.Ring
	leaders   *leaders.Order
	peers     map[ring.NodeID]*peer
	order     []*peer                     // all peers, sorted by id
	avoided   map[*peer]bool              // the peers that are about to stop, or slow
	quorums   map[string]wire.BucketProps // by bucket, for the buckets that set their own
	upgraded  bool                        // no member can be too old for Call.Age
}

// clusterState is what the client reads of the JSON that answers OpRing.
type clusterState struct {
	ClusterID string     `json:"cluster_id"`
	Epoch     ring.Epoch `json:"epoch"`
	Ring      *ring.Ring `json:"ring"`
	Members   []struct {
		ID       ring.NodeID `json:"id"`
		Name     string      `json:"name"`
		Addr     string      `json:"addr"`
		Zone     string      `json:"zone"`
		Status   string      `json:"status"`
		Draining bool        `json:"draining"`
		Staged   bool        `json:"staged"`
		Caps     []string    `json:"caps"`
	} `json:"members"`
	Buckets map[string]wire.BucketProps `json:"buckets"`
	Format  int                         `json:"format"`
}

// exactFormat is the metadata version that brought exact buckets and services.
const exactFormat = 4

// statusLeft is the status of a former member.
const statusLeft = "left"

// parseState reads the answer to OpRing; nil if it is empty: nothing newer is known.
func parseState(body []byte) (*clusterState, error) {
	if len(bytes.TrimSpace(body)) == 0 {
		return nil, nil
	}
	var s clusterState
	if err := json.Unmarshal(body, &s); err != nil {
		return nil, fmt.Errorf("decode the cluster's state: %w", err)
	}
	if s.Ring == nil || s.ClusterID == "" {
		return nil, errors.New("decode the cluster's state: it has no ring or no cluster id")
	}
	s.Ring = s.Ring.WithEpoch(s.Epoch)
	return &s, nil
}

// newView makes the view of s. It keeps the peers of old that are the same node at
// the same address, with their connections.
func newView(c *Client, s *clusterState, old *view) *view {
	v := &view{clusterID: s.ClusterID, check: check(s.ClusterID), ring: s.Ring, peers: map[ring.NodeID]*peer{}, avoided: map[*peer]bool{}, quorums: s.Buckets}
	v.upgraded = s.Format >= exactFormat
	var members []leaders.Member
	for _, m := range s.Members {
		if m.Status == statusLeft || m.Addr == "" {
			continue
		}
		members = append(members, leaders.Member{ID: m.ID, Zone: m.Zone, Caps: m.Caps, Staged: m.Staged})
		p := newPeer(c, m.ID, m.Name, m.Addr)
		if old != nil {
			if q := old.peers[m.ID]; q != nil && q.name == m.Name && q.addr == m.Addr {
				p = q
			}
		}
		v.peers[m.ID] = p
		v.order = append(v.order, p)
		if m.Draining || membercaps.Slow.Has(m.Caps, membercaps.Avoided) {
			v.avoided[p] = true
		}
	}
	v.leaders = leaders.NewOrder(s.Ring, members)
	return v
}

// exact reports whether one vnode sees all writes to a key of bucket, so that it can judge conditions.
func (v *view) exact(bucket string) bool { return v.ring.N == 1 || v.ring.Exact(bucket) }

// mayNeedLeader is toLeader, and true for the queries of other services, whose mode the client does not know.
func (v *view) mayNeedLeader(r *request) bool {
	return v.toLeader(r) || r.service != kvService && r.op == wire.OpQuery
}

// toLeader reports whether r is for a replicated exact bucket.
func (v *view) toLeader(r *request) bool {
	return r.service == kvService && v.ring.N > 1 && v.ring.Exact(r.call.Bucket)
}

// identify marks a command that the cluster deduplicates, and gives it an id. The client cannot tell which
// custom services are exact. For the others, a node answers the retry with Maybe and does not run it.
func (v *view) identify(r *request) {
	if r.op == wire.OpCommand && r.service == kvService && v.ring.N == 1 && v.ring.Exact(r.call.Bucket) {
		r.safe = false // a single replica would run the retry too
	}
	r.once = r.op == wire.OpCommand && (v.toLeader(r) || r.service != kvService && !r.safe && v.upgraded && v.ring.N > 1)
	if r.once && r.call.ID == 0 {
		r.call.ID = writeID()
	}
}

// name is a node's name, its id if it is not known.
func (v *view) name(id ring.NodeID) string {
	if p := v.peers[id]; p != nil {
		return p.name
	}
	return string(id)
}

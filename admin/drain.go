package admin

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// DrainRequest is the body of POST /v1/node/drain and /v1/node/resume.
type DrainRequest struct {
	Node string `json:"node"` // optional; must be this node's name
}

// drained is the answer to a drain or resume request.
type drained struct {
	Draining bool   `json:"draining"`
	Node     string `json:"node"`              // node name
	Warning  string `json:"warning,omitempty"` // set if stopping the node would end a majority, or interrupt tasks
}

// postDrain starts or ends this node's drain. It refuses requests that name another node.
func (a *api) postDrain(on bool) http.HandlerFunc {
	return accept(func(r *http.Request, req DrainRequest) (any, error) {
		if req.Node != "" && req.Node != a.node.Name() {
			return nil, wire.Errorf(wire.Refused, "this is node %s: ask %s itself, at its http address in /v1/members", a.node.Name(), req.Node)
		}
		a.log.Info("drain asked for", "node", a.node.Name(), "draining", on)
		return a.drain(r, a.node.Name(), on, func(on bool) error { return a.node.Drain(r.Context(), on) })
	})
}

func (a *api) postNodeDrain(on bool) http.HandlerFunc {
	return answer(func(r *http.Request) (any, error) {
		node := r.PathValue("node")
		return a.drain(r, node, on, func(on bool) error { return a.node.DrainNode(r.Context(), node, on) })
	})
}

// drain starts or ends the drain of a node by calling set.
//
// A script stops the node once this succeeds. So the majorities are checked twice: first so that a refusal disturbs
// nothing, and again at the end, since another node may have failed or begun to drain meanwhile.
func (a *api) drain(r *http.Request, node string, on bool, set func(on bool) error) (any, error) {
	if !on {
		return drained{Node: node}, set(false)
	}
	force, err := strconv.ParseBool(cmp.Or(r.URL.Query().Get("force"), "false"))
	if err != nil {
		return nil, wire.Errorf(wire.BadRequest, "?force= is true or false")
	}
	check := func() (StatusView, error) {
		s, err := a.node.Status(r.Context())
		if err != nil || force {
			return s, err
		}
		return s, s.CheckDrain(node)
	}
	before, err := check()
	if err != nil {
		return nil, err
	}
	if err := set(true); err != nil {
		return nil, err
	}
	after, err := check()
	if err != nil && !before.member(node).Draining {
		if failed := set(false); failed != nil {
			err = fmt.Errorf("%w; %s stays draining until it is resumed: %s", err, node, failed.Error())
		}
	}
	return drained{Draining: true, Node: node, Warning: after.stopWarning(node)}, err
}

// CheckDrain fails if a stop of the node would end a majority while another member is out, or raft lacks voters. A cluster that
// needs the node even when it is whole, such as one of two nodes, passes: waiting would not help it.
func (s *StatusView) CheckDrain(node string) error {
	needed := s.needed(node)
	if needed == nil {
		return nil
	}
	for i := range s.Members {
		m := &s.Members[i]
		if why := s.whyOut(m, needed.Services); why != "" && m.Name != needed.Node {
			return wire.Errorf(wire.Refused, "%s %s, and %s: wait until the cluster is healthy, or pass --force (over HTTP, ?force=true)", m.Name, why, needed.Warning())
		}
	}
	if needed.Voter && s.validMembers() >= 3 {
		return wire.Errorf(wire.Refused, "raft has too few voters, and %s: wait until ringcore cluster members shows at least three, "+
			"or pass --force (over HTTP, ?force=true)", needed.Warning())
	}
	return nil
}

// validMembers counts the members that are neither joining nor leaving. From three on, raft is to have three voters or more.
func (s *StatusView) validMembers() (n int) {
	for i := range s.Members {
		if s.Members[i].Status == "valid" {
			n++
		}
	}
	return n
}

// whyOut says why a member does not count for the majorities of the services; "" if it does, or has no part in any.
func (s *StatusView) whyOut(m *MemberView, services []string) string {
	behind := func(x SlotsView) bool { return x.Node == m.Name && slices.Contains(services, x.Service) }
	missing := func(x ServiceView) bool {
		return slices.Contains(x.Missing, m.Name) && slices.Contains(services, x.Name)
	}
	switch {
	case m.Slots == 0 && !m.Voter:
		return ""
	case !m.Up:
		return "is down"
	case slices.Contains(s.Silent, m.Name):
		return "does not answer"
	case len(s.Members) <= 2: // neither could stand in for the other
		return ""
	case !s.hasRaftLog(m.Name):
		return "has lost raft's log"
	case m.Draining:
		return "is draining"
	case slices.ContainsFunc(s.Slots, behind):
		return "has replicas that are not up to date"
	case slices.ContainsFunc(s.Services, missing):
		return "does not run all services"
	}
	return ""
}

// stopWarning says what a stop of the node would harm; "" if nothing.
func (s *StatusView) stopWarning(node string) string {
	if needed := s.needed(node); needed != nil {
		return needed.Warning()
	}
	if s.member(node).FinishingTasks > 0 {
		return "some of its tasks have outlasted --task-grace, and a stop would interrupt them"
	}
	return ""
}

// needed returns the entry of Needed for the node of that name or id; nil if it has none.
func (s *StatusView) needed(node string) *NeededView {
	name := s.member(node).Name
	if i := slices.IndexFunc(s.Needed, func(v NeededView) bool { return v.Node == name }); i >= 0 {
		return &s.Needed[i]
	}
	return nil
}

// member returns the member of that name or id. Of an unknown one it has only the name.
func (s *StatusView) member(node string) MemberView {
	if i := slices.IndexFunc(s.Members, func(m MemberView) bool { return m.Name == node || m.ID == node }); i >= 0 {
		return s.Members[i]
	}
	return MemberView{Name: node}
}

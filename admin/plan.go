package admin

import (
	"context"
	"net/http"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Plans stage changes of the cluster and commit them. All but Plan return when that is
// committed by raft, or with wire.Maybe or wire.Deadline if ctx ends while it may happen.
type Plans interface {
	// Change stages a change, or commits it at once, and returns the resulting plan hash.
	Change(ctx context.Context, req ChangeRequest) (hash string, err error)
	// Plan tells what the staged changes would do.
	Plan(ctx context.Context) (PlanView, error)
	// CommitPlan commits the staged changes if the plan still matches hash.
	CommitPlan(ctx context.Context, hash string) error
	// ClearPlan forgets the staged changes.
	ClearPlan(ctx context.Context) error
}

// ChangeRequest is the body of POST /v1/cluster/… for all changes but join.
type ChangeRequest struct {
	Kind     string  `json:"-"`                  // the last part of the path: leave, down, replace, set …
	Node     string  `json:"node,omitempty"`     // name or id, as are old and new
	Old      string  `json:"old,omitempty"`      // replace, force-replace: the node that leaves
	New      string  `json:"new,omitempty"`      // replace, force-replace: its successor
	Weight   *int    `json:"weight,omitempty"`   // set: the node's weight; give only one of weight, zone, partitions, replicas, leader_zones and unknown_fields
	Zone     *string `json:"zone,omitempty"`     // set: the node's zone
	Replicas *int    `json:"replicas,omitempty"` // set: the replica count of the cluster, or of service
	Service  string  `json:"service,omitempty"`  // remove-service; set: with replicas or unknown_fields

	Partitions *int `json:"partitions,omitempty"` // set: the number of partitions; the present one cancels a resize
	Commit     bool `json:"commit"`               // at once, not staged; a staged plan stays as it is

	Stopped    *bool `json:"stopped,omitempty"`     // asserts that the node being forced out is stopped; if omitted, assumed when no member reaches it
	AcceptLoss bool  `json:"accept_loss,omitempty"` // commit a forced change, or the removal of a service, even if it loses data permanently

	LeaderZones *[]string `json:"leader_zones,omitempty"` // set: the zones whose nodes lead while they can; an empty list for none

	UnknownFields string `json:"unknown_fields,omitempty"` // set: refuse or warn, for a write of service that cannot keep a stored field
}

// PlanView is the answer to GET /v1/cluster/plan.
type PlanView struct {
	Plan      string            `json:"plan"` // hash; empty if nothing is staged
	Changes   []PlanChange      `json:"changes"`
	Members   []PlanMember      `json:"members"`
	Warnings  []string          `json:"warnings"`
	Transfers []PlannedTransfer `json:"transfers"`
	LosesData bool              `json:"loses_data,omitempty"` // the plan loses data permanently; see the warnings
	Resize    *PlannedResize    `json:"resize,omitempty"`     // if the plan has one
}

// PlanChange is a staged change.
type PlanChange struct {
	Kind       string `json:"kind"`
	Node       string `json:"node,omitempty"`
	New        string `json:"new,omitempty"`
	Weight     int    `json:"weight,omitempty"`
	Zone       string `json:"zone,omitempty"`
	Replicas   int    `json:"replicas,omitempty"`
	Partitions int    `json:"partitions,omitempty"`
	Service    string `json:"service,omitempty"`
	About      string `json:"about"` // human-readable description

	LeaderZones *[]string `json:"leader_zones,omitempty"` // of the kind leader-zones; an empty list for none

	UnknownFields string `json:"unknown_fields,omitempty"` // of the kind unknown-fields
}

// PlanMember is a member now, and when all transfers of the plan are done.
type PlanMember struct {
	Name string   `json:"name"`
	ID   string   `json:"id"`
	Up   bool     `json:"up"`
	Now  PlanSide `json:"now"`
	Then PlanSide `json:"then"`
}

// PlanSide is a member's state before or after the plan.
type PlanSide struct {
	Status string  `json:"status"`
	Zone   string  `json:"zone"`
	Weight int     `json:"weight"`
	Owned  int     `json:"owned"`
	Slots  int     `json:"slots"`
	Share  float64 `json:"share"` // percentage of all slots
}

// PlannedTransfer sums up the steps of one kind between two nodes.
type PlannedTransfer struct {
	Kind       string `json:"kind"` // move, add, swap or drop
	From       string `json:"from"` // empty for add, which takes from all other replicas
	To         string `json:"to"`   // empty for drop
	Partitions int    `json:"partitions"`
	Records    *int64 `json:"records"` // null if a node that holds the records did not report
	Bytes      *int64 `json:"bytes"`
}

// commitRequest is the body of POST /v1/cluster/commit.
type commitRequest struct {
	Plan string `json:"plan"` // hash, as GET /v1/cluster/plan shows it
}

// cleared is the answer to DELETE /v1/cluster/plan.
type cleared struct {
	Cleared bool `json:"cleared"`
}

// committed is the answer to a change that took effect at once.
type committed struct {
	Committed bool `json:"committed"`
}

// staged is the answer to a change that was staged.
type staged struct {
	Committed bool   `json:"committed"`
	Staged    bool   `json:"staged"`
	Plan      string `json:"plan"`
}

// planRoutes returns the routes for cluster changes.
func (a *api) planRoutes() []route {
	return []route{
		{"POST", "/v1/cluster/leave", `{"node":"n2"}: a member hands off and leaves; staged, unless "commit":true`, a.postChange("leave")},
		{"POST", "/v1/cluster/down", `{"node":"n2"}: a member cannot be reached`, a.postChange("down")},
		{"POST", "/v1/cluster/replace", `{"old":"n2","new":"n4"}: hands off the slots of old to new, and removes old`, a.postChange("replace")},
		{"POST", "/v1/cluster/force-remove", `{"node":"n2","stopped":true}: removes a lost member without handoff; "accept_loss":true if that loses data`, a.postChange("force-remove")},
		{"POST", "/v1/cluster/force-replace", `{"old":"n2","new":"n4","stopped":true}: removes a lost member and gives its slots to new`, a.postChange("force-replace")},
		{"POST", "/v1/cluster/set", `{"node":"n2","weight":2}, {"node":"n2","zone":"b"}, {"partitions":128}, {"leader_zones":["a","b"]}, {"replicas":3}, {"service":"counter","replicas":3} or {"service":"counter","unknown_fields":"warn"}: changes one setting`, a.postChange("set")},
		{"POST", "/v1/cluster/remove-service", `{"service":"counter"}: deletes a service that no live member runs, and its data on all members; "commit":true needs "accept_loss":true`, a.postChange("remove-service")},
		{"GET", "/v1/cluster/plan", "what the staged changes would do", answer(a.getPlan)},
		{"DELETE", "/v1/cluster/plan", "discards the staged changes", answer(a.deletePlan)},
		{"POST", "/v1/cluster/commit", `{"plan":"hash"}: makes the staged changes`, accept(a.postCommit)},
		{"POST", "/v1/cluster/rotate-gossip-key", "{}: replaces the key that encrypts gossip", accept(a.postRotateGossipKey)},
	}
}

func (a *api) postChange(kind string) http.HandlerFunc {
	return accept(func(r *http.Request, req ChangeRequest) (any, error) {
		req.Kind = kind
		if err := req.check(); err != nil {
			return nil, err
		}
		a.log.Info("change asked for", "kind", kind, "node", req.Node+req.Old, "service", req.Service)
		hash, err := a.node.Change(r.Context(), req)
		return changed(req.Commit, hash), err
	})
}

func (a *api) postJoin(r *http.Request, req JoinRequest) (any, error) {
	if req.Seed == "" {
		return nil, wire.Errorf(wire.BadRequest, `whom to join? pass "seed":"host:port" of any member`)
	}
	a.log.Info("join asked for", "peer", req.Seed)
	return changed(req.Commit, ""), a.node.Join(r.Context(), req)
}

// check refuses a request that lacks what its kind needs.
func (c *ChangeRequest) check() error {
	switch c.Kind {
	case "set":
		return c.checkSet()
	case "remove-service":
		if c.Service == "" {
			return wire.Errorf(wire.BadRequest, `which service? pass "service":"name"`)
		}
	case "replace", "force-replace":
		if c.Old == "" || c.New == "" {
			return wire.Errorf(wire.BadRequest, `who goes, and who gets its slots? pass "old":"name" and "new":"name"`)
		}
	default:
		if c.Node == "" {
			return wire.Errorf(wire.BadRequest, `which member? pass "node":"name"`)
		}
	}
	return nil
}

func (c *ChangeRequest) checkSet() error {
	given := 0
	for _, is := range []bool{c.Weight != nil, c.Zone != nil, c.Replicas != nil, c.Partitions != nil, c.LeaderZones != nil, c.UnknownFields != ""} {
		if is {
			given++
		}
	}
	nodeFits := (c.Weight != nil || c.Zone != nil) == (c.Node != "")
	serviceFits := c.Replicas != nil || (c.UnknownFields != "") == (c.Service != "")
	if given != 1 || !nodeFits || !serviceFits {
		return wire.Errorf(wire.BadRequest, `set one thing: "node" with "weight" or "zone"; "partitions"; "leader_zones"; "unknown_fields" of a "service"; or "replicas", perhaps of a "service"`)
	}
	return nil
}

// changed is the answer to a change that was committed, or staged in the plan with that hash.
func changed(commit bool, hash string) any {
	if commit {
		return committed{true}
	}
	return staged{Staged: true, Plan: hash}
}

func (a *api) getPlan(r *http.Request) (any, error) {
	view, err := a.node.Plan(r.Context())
	view.Changes = orEmpty(view.Changes)
	view.Members = orEmpty(view.Members)
	view.Warnings = orEmpty(view.Warnings)
	view.Transfers = orEmpty(view.Transfers)
	return view, err
}

func (a *api) deletePlan(r *http.Request) (any, error) {
	return cleared{true}, a.node.ClearPlan(r.Context())
}

func (a *api) postCommit(r *http.Request, req commitRequest) (any, error) {
	if req.Plan == "" {
		return nil, wire.Errorf(wire.BadRequest, `which plan? pass "plan":"hash" as GET /v1/cluster/plan shows it`)
	}
	a.log.Info("commit of the plan asked for", "plan", req.Plan)
	return committed{true}, a.node.CommitPlan(r.Context(), req.Plan)
}

// GossipKeys is implemented by a Node that can rotate its cluster's gossip key.
type GossipKeys interface {
	// RotateGossipKey returns when the members that are up accept only a new key.
	RotateGossipKey(ctx context.Context) error
}

// rotateRequest is the body of POST /v1/cluster/rotate-gossip-key.
type rotateRequest struct{}

func (a *api) postRotateGossipKey(r *http.Request, _ rotateRequest) (any, error) {
	keys := a.can.gossipKeys
	if keys == nil {
		return nil, wire.Errorf(wire.NotSupported, "this node has no gossip key")
	}
	return committed{true}, keys.RotateGossipKey(r.Context())
}

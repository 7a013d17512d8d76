package view

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/pressure"
	"github.com/ringcore/ringcore/internal/services/exchange"
	"github.com/ringcore/ringcore/internal/services/permits"
	"github.com/ringcore/ringcore/internal/services/permits/release9"
	"github.com/ringcore/ringcore/internal/services/resignation"
	"github.com/ringcore/ringcore/internal/services/tries"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// reportTimeout is how long a member has to answer a Question.
const reportTimeout = 2 * time.Second

// Question is the JSON body of OpObserve.
type Question struct {
	What    string     `json:"what"`
	Since   time.Time  `json:"since,omitzero"`    // history
	Limit   int        `json:"limit,omitempty"`   // log
	On      bool       `json:"on,omitempty"`      // drain, pause, suspend
	Digest  string     `json:"digest,omitempty"`  // events: that of the caller's log
	Service string     `json:"service,omitempty"` // activity, pause, progress
	Tasks   []uint64   `json:"tasks,omitempty"`   // progress
	Losses  []string   `json:"losses,omitempty"`  // accept-loss: their IDs
	Events  *eventLog  `json:"events,omitempty"`  // record
	Epoch   ring.Epoch `json:"epoch,omitempty"`   // used, pause

	Tries    tries.Question      `json:"tries,omitzero"`
	Resign   resignation.Request `json:"resign,omitzero"`
	Permits  release9.Request    `json:"permits,omitzero"`
	Nudge    []permits.Name      `json:"nudge,omitempty"`
	Workers  *exchange.Request   `json:"workers,omitempty"`
	Pressure pressure.Report     `json:"pressure,omitzero"`
}

// Responder gives this node's answer to a Question.
type Responder func(ctx context.Context, c *Cluster, q *Question) (any, error)

// Serve answers the body of an OpObserve.
func (respond Responder) Serve(ctx context.Context, c *Cluster, body []byte) (any, error) {
	var q Question
	if err := json.Unmarshal(body, &q); err != nil {
		return nil, wire.Errorf(wire.BadRequest, "%v", err)
	}
	return respond(ctx, c, &q)
}

// askMember puts q to a member, which may be this node.
func askMember(ctx context.Context, self Responder, c *Cluster, m *metadata.Member, q Question) (reply, error) {
	body, err := json.Marshal(q)
	switch {
	case err != nil:
		return reply{}, err
	case m.ID == c.Self.ID:
		own, err := self.Serve(ctx, c, body)
		return reply{local: true, value: own}, err
	case !c.Live.Up(m.ID):
		return reply{}, wire.Errorf(wire.Unavailable, "%s cannot be reached", m.Name)
	case m.Can(ObserveCapability) < 1:
		return reply{}, wire.Errorf(wire.NotSupported, "%s runs an older version: ask it directly, at %s", m.Name, m.HTTPAddr)
	}
	f, err := c.Peers.Call(ctx, m.ID, wire.Header{Op: wire.OpObserve}, body)
	if err != nil {
		if _, coded := errors.AsType[*wire.Error](err); !coded {
			err = wire.Errorf(wire.Unavailable, "%s did not answer: %v", m.Name, err)
		}
		return reply{}, err
	}
	return reply{body: f.Body}, nil
}

// reply is an answer that is not yet decoded. Only the decoding is generic, so that the asking is compiled once.
type reply struct {
	local bool   // it is this node's
	value any    // if local
	body  []byte // otherwise, in JSON
}

func decodeReply[T any](r reply) (answer T, err error) {
	if r.local {
		answer, _ = r.value.(T)
		return answer, nil
	}
	err = json.Unmarshal(r.body, &answer)
	return answer, err
}

// keepIn returns a function that decodes a reply into answers, and reports whether it could.
func keepIn[K comparable, T any](answers map[K]T) func(K, reply) bool {
	return func(who K, r reply) bool {
		answer, err := decodeReply[T](r)
		if err == nil {
			answers[who] = answer
		}
		return err == nil
	}
}

// AskMembers puts q to several members at once. It returns their answers by name, and who gave none.
func AskMembers[T any](ctx context.Context, self Responder, c *Cluster, members []metadata.Member, q Question) (answers map[string]T, silent []string) {
	answers = make(map[string]T)
	return answers, askByName(ctx, self, c, members, q, keepIn(answers))
}

func askByName(ctx context.Context, self Responder, c *Cluster, members []metadata.Member, q Question, keep func(string, reply) bool) (silent []string) {
	byName := make(map[string]*metadata.Member)
	for i := range members {
		byName[members[i].Name] = &members[i]
	}
	ask := func(ctx context.Context, name string) (reply, error) { return askMember(ctx, self, c, byName[name], q) }
	timeout := c.Trips.Wait(reportTimeout, roundtrip.Call+roundtrip.Commit)
	return askEach(ctx, timeout, slices.Sorted(maps.Keys(byName)), ask, keep)
}

// SelectMembers returns the current member with that name or id, or all if node is empty.
func SelectMembers(n Node, node string) (*Cluster, []metadata.Member, error) {
	c, err := n.Cluster()
	if err != nil {
		return nil, nil, err
	}
	members := slices.DeleteFunc(slices.Clone(c.Meta.State().Members), func(m metadata.Member) bool {
		return m.Gone() || node != "" && m.Name != node && m.ID != ring.NodeID(node)
	})
	if len(members) == 0 {
		return nil, nil, c.NoMember(wire.NotFound, node)
	}
	return c, members, nil
}

// AskNamed puts q to the member with that name or id.
func AskNamed[T any](ctx context.Context, self Responder, n Node, node string, timeout time.Duration, q Question) (answer T, err error) {
	if node == "" {
		return answer, wire.Errorf(wire.BadRequest, "which member? give its name")
	}
	c, members, err := SelectMembers(n, node)
	if err != nil {
		return answer, err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	r, err := askMember(ctx, self, c, &members[0], q)
	if err != nil {
		return answer, err
	}
	return decodeReply[T](r)
}

// askOthers sends op to all other live members, and returns the replies that arrive within a
// second.
func askOthers[T any](ctx context.Context, c *Cluster, op wire.Op, body ...byte) map[ring.NodeID]T {
	answers := make(map[ring.NodeID]T)
	askLive(ctx, c, op, body, keepIn(answers))
	return answers
}

func askLive(ctx context.Context, c *Cluster, op wire.Op, body []byte, keep func(ring.NodeID, reply) bool) {
	live := slices.DeleteFunc(c.others(), func(id ring.NodeID) bool { return !c.Live.Up(id) })
	ask := func(ctx context.Context, id ring.NodeID) (reply, error) {
		f, err := c.Peers.Call(ctx, id, wire.Header{Op: op}, body)
		if err != nil {
			return reply{}, err
		}
		return reply{body: f.Body}, nil
	}
	askEach(ctx, c.Trips.Wait(time.Second, roundtrip.Call), live, ask, keep)
}

// askEach calls ask for all of whom at once, and then passes each reply to keep. It returns those whose call has failed,
// or whose reply was not kept.
func askEach[K any](ctx context.Context, timeout time.Duration, whom []K, ask func(context.Context, K) (reply, error), keep func(K, reply) bool) []K {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	replies := make([]reply, len(whom))
	errs := make([]error, len(whom))
	var asked sync.WaitGroup
	for i, who := range whom {
		asked.Go(func() { replies[i], errs[i] = ask(ctx, who) })
	}
	asked.Wait()
	silent := []K{}
	for i, who := range whom {
		kept := errs[i] == nil && keep(who, replies[i])
		if !kept {
			silent = append(silent, who)
		}
	}
	return silent
}

// unanswered names the live members that answers lacks, sorted.
func unanswered[T any](st *metadata.State, self ring.NodeID, up func(ring.NodeID) bool, answers map[ring.NodeID]T) (names []string) {
	for _, id := range st.Others(self) {
		if _, said := answers[id]; !said && up(id) {
			names = append(names, st.NameOf(id))
		}
	}
	slices.Sort(names)
	return names
}

const (
	probeTimeout = time.Second
	reprobePause = 300 * time.Millisecond // longer than the transport's pause between two dials
)

// Answers reports whether a member can be reached. It probes twice if the first probe fails early, since that one may
// have met a connection or a dial from before the member came back.
func (c *Cluster) Answers(ctx context.Context, id ring.NodeID) bool {
	ctx, cancel := context.WithTimeout(ctx, c.Trips.Wait(probeTimeout, roundtrip.Stream))
	defer cancel()
	if c.Probe(ctx, id) {
		return true
	}
	if !system.Sleep(ctx, reprobePause) {
		return false
	}
	return c.Probe(ctx, id)
}

// Probe calls a member once. Cached liveness may be stale, especially without recent traffic.
func (c *Cluster) Probe(ctx context.Context, id ring.NodeID) bool {
	if id == c.Self.ID {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, c.Trips.Wait(probeTimeout, roundtrip.Stream))
	defer cancel()
	_, err := c.Peers.Call(ctx, id, wire.Header{Op: wire.OpProgress}, nil)
	return err == nil
}

// confirmTimeout is how long Confirm waits for raft to have a leader.
const confirmTimeout = 10 * time.Second

// Confirm returns when this node's State has all that was committed before. A request needs it if it decides by State
// what raft does not check again, since the caller's last request may have gone to another node.
func (c *Cluster) Confirm(ctx context.Context) error {
	if c.Known().Common(metadata.MetadataCapability) < metadata.ElasticVersion { // some member lacks the command
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	return c.Meta.Propose(ctx, metadata.Confirm())
}

// AwaitEpoch waits briefly until all live members have reached this node's epoch. A member that misses it
// catches up when it returns.
func (c *Cluster) AwaitEpoch(ctx context.Context) {
	epoch := c.epoch()
	ctx, cancel := context.WithTimeout(ctx, c.Trips.Wait(2*time.Second, roundtrip.Call*len(c.others())))
	defer cancel()
	for _, id := range c.others() {
		for c.Live.Up(id) && c.EpochOf(ctx, id, wire.OpRing) < epoch {
			if !system.Sleep(ctx, 5*time.Millisecond) {
				return
			}
		}
	}
}

// EpochOf returns the epoch of a member's reply to op; 0 if it does not answer.
func (c *Cluster) EpochOf(ctx context.Context, id ring.NodeID, op wire.Op) uint64 {
	f, err := c.Peers.Call(ctx, id, wire.Header{Op: op, Epoch: c.epoch()}, nil)
	if err != nil {
		return 0
	}
	return f.Epoch
}

package exchange

import (
	"container/list"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Kind identifies the tries that the same workers can run.
type Kind struct {
	Service string `json:"service"`
	Task    string `json:"task"`
	Queue   string `json:"queue,omitempty"` // empty if any worker of the task will do
}

// Host is the node's vnodes.
type Host interface {
	// WakeDeferred has the partitions look again at the tasks that wait.
	WakeDeferred()
	// NotRemote returns those of the tasks that the service does not list as Remote.
	NotRemote(service string, tasks []string) []string
	// WarnOfIgnored warns that a worker has run a task without an argument.
	WarnOfIgnored(service, worker, task, argument string)
	// AdoptTry has the partition's leader start a stand-in for a claim, if that is this node. It does not block.
	AdoptTry(Claim)
	// StandingOf asks the partition's leader whether a claim still stands.
	StandingOf(context.Context, Claim) (Standing, error)
	// StoreLateSuccess has the leader take the result of a try that is GivenUp. It succeeds too if it has become too late.
	StoreLateSuccess(context.Context, Claim, taskcall.Value) error
	// RunForWorker has the leader run a numbered command, if the claim still stands.
	RunForWorker(ctx context.Context, claim Claim, number uint64, command []byte) (work.Receipt, error)
}

// Standing is what the record of a task says about a worker's try.
type Standing uint8

// The standings.
const (
	Over    Standing = iota // nothing that the worker reports counts
	Claimed                 // it is the task's valid try
	GivenUp                 // it has been counted as a failure, but its success would still count
)

// Config says how an Exchange reaches its cluster. With the zero value, no worker ever comes.
type Config struct {
	Self    ring.NodeID
	Logger  *slog.Logger
	Host    func() Host      // it is replaced at a resize
	Now     func() time.Time // the members' clocks agree on it
	Enabled func() bool      // whether all members have work.Capability

	Others  func() []ring.NodeID
	Up      func(ring.NodeID) bool
	Stretch func(time.Duration) time.Duration // lengthens a timeout if round trips between members are long
	// MayDetour reports whether to call a member that is not Up through another one.
	MayDetour func(ring.NodeID) bool
	// Call returns the result of Exchange.Serve on another node.
	Call func(context.Context, ring.NodeID, *Request) (Reply, error)
}

// Exchange is a node's entry point for workers and for stand-ins. It outlasts a resize of the ring, and is safe for
// concurrent use.
type Exchange struct {
	cfg        Config
	opened     time.Time
	boot       string          // tells this process's notices from those of the node's earlier ones
	ctx        context.Context // ends at Close
	cancel     context.CancelFunc
	goroutines system.Group
	ticking    sync.Once
	through    atomic.Uint64 // selects the member that detours go through; a failed detour moves it on

	mu      sync.Mutex              // guards the rest, and the state of each StandIn
	self    *member                 // this node's own entry of members
	members map[ring.NodeID]*member // those that have sent a notice, or have been sent one
	notices uint64                  // numbers this node's supplies

	workers     map[string]*presence // those that have polled this node lately
	workerBytes int                  // the size of the keys of workers
	idle        list.List            // of *openPoll, the oldest first
	turns       uint64               // see stock.turn

	lines   map[Kind]*line       // the stand-ins that wait for a poll
	running map[uint64]*StandIn  // the stand-ins that have got a poll or were adopted, by token
	sequels map[uint64]sequel    // by the token of the try before each
	lost    map[string]time.Time // the polls and takes whose tries reach no worker, and since when that is known
}

// New returns an exchange.
func New(cfg Config) *Exchange {
	if cfg.Enabled == nil {
		cfg.Enabled = func() bool { return false }
	}
	x := &Exchange{
		cfg: cfg, opened: time.Now(), boot: system.RequestIDs.Hex(8),
		members: make(map[ring.NodeID]*member), workers: make(map[string]*presence),
		lines: make(map[Kind]*line), running: make(map[uint64]*StandIn), lost: make(map[string]time.Time),
		sequels: make(map[uint64]sequel),
	}
	x.self = x.member(cfg.Self)
	x.ctx, x.cancel = context.WithCancel(context.Background())
	return x
}

// Close ends the open polls, and waits for the exchange's goroutines.
func (x *Exchange) Close() {
	x.cancel()
	x.goroutines.Close()
}

// Request is a message between two exchanges. It has one of its fields.
type Request struct {
	Notice *notice `json:"notice,omitempty"`
	Take   *take   `json:"take,omitempty"`
	Report *report `json:"report,omitempty"`
	Adopt  *Claim  `json:"adopt,omitempty"`

	Reports *reports `json:"reports,omitempty"`
	Detour  *detour  `json:"detour,omitempty"`
}

// Reply answers a Request.
type Reply struct {
	Tries  []handed    `json:"tries,omitempty"`  // of a take
	Supply *supply     `json:"supply,omitempty"` // what is left after it
	Lost   bool        `json:"lost,omitempty"`   // the worker has given its poll up
	Ruling work.Ruling `json:"ruling,omitzero"`  // of a report; zero if the node cannot answer for that try
	Ruled  []ruled     `json:"ruled,omitempty"`  // one for each of reports
}

// Serve answers a member's request.
func (x *Exchange) Serve(ctx context.Context, r *Request) (reply Reply, _ error) {
	switch {
	case r == nil:
		return reply, wire.ErrBody
	case r.Notice != nil:
		x.takeNotice(r.Notice)
	case r.Take != nil:
		reply = x.serveTake(r.Take)
	case r.Report != nil:
		reply.Ruling = x.serveReport(ctx, r.Report)
	case r.Reports != nil:
		reply.Ruled = x.serveReports(ctx, r.Reports)
	case r.Adopt != nil:
		x.cfg.Host().AdoptTry(*r.Adopt)
	case r.Detour != nil:
		return x.callDirectly(ctx, r.Detour.To, r.Detour.Request, r.Detour.Wait)
	default:
		return reply, wire.Errorf(wire.NotSupported, "this node does not know the request about workers")
	}
	return reply, nil
}

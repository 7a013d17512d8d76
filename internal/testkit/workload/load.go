package workload

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

const (
	defaultPause = 200 * time.Millisecond
	maxBursts    = 8  // of one kind at a time; a burst that hangs must not keep others from meeting a deposed leader
	retireCalls  = 40 // an object with as many calls takes no more writes
)

// Options say what load to run.
type Options struct {
	roundTrip time.Duration // between the farthest nodes

	Seed  uint64        // chooses modes, keys, calls and doors
	Kinds []Kind        // all if nil
	Pause time.Duration // mean time between two bursts of a kind, each of two or three calls; 200 ms if zero
}

// Load is running workloads and their history. Call its methods from the test's goroutine.
type Load struct {
	t         *testing.T
	target    Target
	seed      uint64
	began     time.Time
	roundTrip time.Duration // see Options
	workloads []*workload
	clients   [2]*client.Client
	sessions  [2]*client.Session
	tags      bool         // keys with the same {tag} share a partition
	watcher   *watcher     // nil without that kind
	lastValue atomic.Int64 // no two writes have the same value
	stop      context.CancelFunc
	tasks     sync.WaitGroup

	mu        sync.Mutex    // also guards the workloads and their objects; never held over a call
	repaced   chan struct{} // closed and replaced when a pause changes
	calls     []*Call
	endpoints map[Server]*endpoint
}

// workload is one kind of a Load.
type workload struct {
	*spec
	objects []*object // all, also retired ones
	active  []*object
	bursts  int // in progress
	pause   time.Duration
}

// object is keys that share a history.
type object struct {
	name    string
	keys    []string
	tagged  bool    // they have the same {tag}
	calls   []*Call // in the order in which they began
	bursts  int     // in progress
	changes map[string][]change
}

// StartOn sets up the load's buckets and starts it. All members must be up. The kinds ExactService and
// LeaderlessService need [Services] in the nodes' Config.
func StartOn(t *testing.T, target Target, o Options) *Load {
	t.Helper()
	l := &Load{
		t: t, target: target, seed: o.Seed, began: time.Now(), roundTrip: o.roundTrip,
		repaced: make(chan struct{}), endpoints: map[Server]*endpoint{},
	}
	for i := range specs {
		if o.Kinds == nil || slices.Contains(o.Kinds, specs[i].kind) {
			l.workloads = append(l.workloads, &workload{spec: &specs[i], active: make([]*object, specs[i].active)})
		}
	}
	l.SetPause(o.Pause)
	t.Cleanup(func() {
		for _, e := range l.endpoints {
			e.close()
		}
	})
	l.setUpBuckets()
	l.openClients()
	if o.Kinds == nil || slices.Contains(o.Kinds, Watcher) {
		l.startWatcher()
	}
	var ctx context.Context
	ctx, l.stop = context.WithCancel(t.Context())
	t.Cleanup(l.Stop)
	for i, w := range l.workloads {
		l.tasks.Go(func() { l.pace(ctx, w, rand.New(rand.NewPCG(l.seed, uint64(i)))) })
	}
	return l
}

// openClients must not be called while the load runs.
func (l *Load) openClients() {
	for i := range l.clients {
		l.clients[i] = l.target.Client()
		l.sessions[i] = l.clients[i].Session()
	}
}

// timeout is callTimeout at the cluster's distance.
func (l *Load) timeout() time.Duration { return callTimeout + roundtrip.Request*l.roundTrip }

// SetPause changes Options.Pause with immediate effect, for the given kinds or else for all.
func (l *Load) SetPause(d time.Duration, kinds ...Kind) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, w := range l.workloads {
		if kinds == nil || slices.Contains(kinds, w.kind) {
			w.pause = cmp.Or(d, defaultPause)
		}
	}
	close(l.repaced)
	l.repaced = make(chan struct{})
}

// Stop starts no more calls, and waits for those in progress.
func (l *Load) Stop() {
	l.stop()
	l.tasks.Wait()
}

// pace starts the bursts of w until ctx ends.
func (l *Load) pace(ctx context.Context, w *workload, r *rand.Rand) {
	for ctx.Err() == nil {
		l.mu.Lock()
		pause := w.pause
		repaced := l.repaced
		l.mu.Unlock()
		select {
		case <-ctx.Done():
		case <-repaced:
		case <-time.After(time.Duration(r.Int64N(2 * int64(pause)))):
			l.startBurst(w, r)
		}
	}
}

// startBurst starts a burst on an active object, or now and then a read of any, unless too many are in progress.
func (l *Load) startBurst(w *workload, r *rand.Rand) {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := r.IntN(len(w.active))
	if o := w.active[i]; o == nil || w.retires(o) {
		w.active[i] = w.newObject(r)
	}
	o := w.active[i]
	burst := w.burst
	if r.IntN(8) == 0 {
		o = pick(r, w.objects...)
		burst = func(c *caller) { c.readAll() }
	}
	if w.bursts >= maxBursts || o.bursts >= w.concurrent {
		return
	}
	w.bursts++
	o.bursts++
	c := l.newCaller(w, o, r.Uint64())
	l.tasks.Go(func() {
		burst(c)
		l.mu.Lock()
		defer l.mu.Unlock()
		w.bursts--
		o.bursts--
	})
}

// retires reports whether o must take no more writes. One with a single writer retires at the first write of
// unknown outcome, so that the order of its writes is known. Others take a few: the cost of a check of
// linearizability is exponential in them.
func (w *workload) retires(o *object) bool {
	unknown := 0
	for _, c := range o.calls {
		if c.done && c.uncertain() {
			unknown++
		}
	}
	return len(o.calls) >= retireCalls || unknown >= w.concurrent
}

// newObject adds an object with unused keys.
func (w *workload) newObject(r *rand.Rand) *object {
	o := &object{name: fmt.Sprint(w.kind, len(w.objects)), changes: map[string][]change{}}
	format := "%s.%c"
	o.tagged = r.IntN(3) == 0
	if o.tagged {
		format = "{%s}.%c"
	}
	for i := range w.keys {
		o.keys = append(o.keys, fmt.Sprintf(format, o.name, 'a'+i))
	}
	w.objects = append(w.objects, o)
	return o
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

// Target is a cluster as a Load needs it. Its nodes may be other processes.
type Target struct {
	Servers func() []Server       // the members that run now; called from any goroutine
	Client  func() *client.Client // opens one, which is closed with the test
	Dial    func(ctx context.Context, network, addr string) (net.Conn, error)
	TLS     *tls.Config // for RESP and HTTP; nil for plain text
}

// Server is one run of a node. It must compare unequal to other runs of the same node.
type Server struct {
	Name, RESPAddr, HTTPAddr string

	Node *node.Node // if it runs in this process
	PID  int        // if it does not
}

// Start is StartOn for a test cluster. The seed is the cluster's unless o has one.
func Start(t *testing.T, c *testcluster.Cluster, o Options) *Load {
	t.Helper()
	return StartAmong(t, c, c.Nodes, o)
}

// StartAmong is Start for callers that reach only the nodes which a function returns.
func StartAmong(t *testing.T, c *testcluster.Cluster, nodes func() []*node.Node, o Options) *Load {
	t.Helper()
	if o.Seed == 0 {
		o.Seed = c.Seed
	}
	o.roundTrip = c.RoundTrip()
	var known sync.Map // of Server by node: Info is too costly for each call
	servers := func() (all []Server) {
		for _, n := range nodes() {
			if n.Parts() == nil {
				continue
			}
			s, ok := known.Load(n)
			if !ok {
				info := n.Info()
				s = Server{Name: info.Name, RESPAddr: info.RESPAddr, HTTPAddr: info.HTTPAddr, Node: n}
				known.Store(n, s)
			}
			all = append(all, s.(Server))
		}
		return all
	}
	return StartOn(t, Target{servers, func() *client.Client { return c.Client(client.Config{}) }, c.Dial, c.TLS()}, o)
}

// endpoint is the idle connections to a Server.
type endpoint struct {
	http *http.Transport
	resp chan *respConn
}

func (l *Load) endpoint(s Server) *endpoint {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.endpoints[s] == nil {
		l.endpoints[s] = &endpoint{&http.Transport{DialContext: l.dial}, make(chan *respConn, maxBursts)}
	}
	return l.endpoints[s]
}

func (e *endpoint) close() {
	e.http.CloseIdleConnections()
	for len(e.resp) > 0 {
		(<-e.resp).Close()
	}
}

// dial connects to a RESP or HTTP port, with TLS if the cluster has it.
func (l *Load) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout) // net/http dials without the request's deadline
	defer cancel()
	conn, err := l.target.Dial(ctx, network, addr)
	if err == nil && l.target.TLS != nil {
		cfg := l.target.TLS.Clone()
		cfg.ServerName, _, _ = net.SplitHostPort(addr) // Dial has accepted it
		secure := tls.Client(conn, cfg)
		if err = secure.HandshakeContext(ctx); err != nil {
			conn.Close()
		}
		conn = secure
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNotSent, err)
	}
	return conn, nil
}

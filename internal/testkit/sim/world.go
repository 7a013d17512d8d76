package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

// epoch is the date at which every world begins.
var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// World is a set of machines and the links between them. Its methods are safe for concurrent use.
type World struct {
	t   testing.TB
	dir string

	mu       sync.Mutex // of the world, its machines and all their sockets; never held over a wait
	rand     *rand.Rand
	machines map[netip.Addr]*Machine
	links    map[[2]*Machine]Link // those that are not the default

	lines     map[[2]*Machine]*line
	geography Geography
}

// Run calls f with a new World, inside a Bubble.
func Run(t *testing.T, seed uint64, f func(t *testing.T, w *World)) {
	t.Helper()
	Bubble(t, func(t *testing.T) { f(t, NewWorld(t, seed)) })
}

// Bubble calls f in the virtual time of a world. See package bubble for what happens if it hangs.
func Bubble(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	BubbleWithin(t, bubble.DefaultLimit, f)
}

// BubbleWithin is Bubble with another limit of virtual time.
func BubbleWithin(t *testing.T, limit time.Duration, f func(t *testing.T)) {
	t.Helper()
	bubble.RunWith(t, bubble.Options{Start: epoch, Limit: limit}, func(t *testing.T) {
		t.Helper()
		t.Cleanup(func() {
			bubble.SetLimit(t, time.Since(epoch)+2*librariesEnd) // this wait is not the test's
			time.Sleep(librariesEnd)
		})
		f(t)
	})
}

// librariesEnd is how long goroutines of libraries may outlive a test. synctest fails on any that is left then.
const librariesEnd = time.Minute

// NewWorld makes a World without machines, for a test that runs in a Bubble. Its files are removed with the test.
func NewWorld(t testing.TB, seed uint64) *World {
	t.Helper()
	seedStreams(t, seed)
	return &World{
		t: t, dir: testenv.MemoryDir(t), rand: rand.New(rand.NewPCG(seed, 0)),
		machines: make(map[netip.Addr]*Machine), links: make(map[[2]*Machine]Link), lines: make(map[[2]*Machine]*line),
	}
}

// Elapsed is the virtual time since the world began.
func (w *World) Elapsed() time.Duration { return time.Since(epoch) }

// NewMachine adds a machine with an empty disk. Its address is in 127.1.0.0/16, so that nothing leaves
// the host if code under test should dial it for real.
func (w *World) NewMachine(name string) *Machine {
	w.mu.Lock()
	defer w.mu.Unlock()
	n := len(w.machines) + 1
	m := &Machine{
		world: w, name: name, ip: netip.AddrFrom4([4]byte{127, 1, byte(n >> 8), byte(n)}),
		disk: soundDisk, nextPort: firstPort, conns: make(map[*conn]struct{}), changed: make(chan struct{}),
	}
	m.dir = w.newDir(name)
	w.machines[m.ip] = m
	return m
}

// newDir makes an empty directory, and returns the path of a data directory within it.
func (w *World) newDir(name string) string {
	parent, err := os.MkdirTemp(w.dir, name+"-")
	if err != nil {
		w.t.Errorf("make a directory for %s: %v", name, err)
	}
	return filepath.Join(parent, "data")
}

// between returns a random duration from d/2 to 3d/2. w.mu is held.
func (w *World) between(d time.Duration) time.Duration {
	return d/2 + time.Duration(w.rand.Int64N(int64(d)+1))
}

const (
	defaultDelay = 100 * time.Microsecond
	firstRetry   = 200 * time.Millisecond // TCP's first retransmission; each later one waits twice as long
	longestRetry = 2 * time.Minute
	keepAlive    = 15 * time.Second // after which an idle connection learns that its peer has restarted
)

// Link is one direction between two machines. The zero value is a healthy link of a LAN.
type Link struct {
	// Broken loses all packets. Neither side can connect then, but data of open connections still arrives in
	// the other direction.
	Broken bool
	// Firewall drops UDP, and both directions of the connections that the sender has dialled. Those that
	// the receiver dials work.
	Firewall bool
	Delay    time.Duration // mean time in transit; 100 µs if zero
	Steady   bool          // every packet takes exactly Delay
	Loss     float64       // share of packets lost, below 1; TCP sends them again
	// Bandwidth is the bytes a second that all connections share. If it is 0, that of the Geography applies, if any.
	Bandwidth int64
}

// String describes the link, for timelines.
func (l Link) String() string {
	switch {
	case l.Broken:
		return "broken"
	case l.Firewall:
		return "firewall"
	case l == Link{}:
		return "healthy"
	case l.Bandwidth > 0:
		return fmt.Sprintf("delay %v, loss %.0f %%, %g Mbit/s", cmp.Or(l.Delay, defaultDelay), 100*l.Loss, float64(l.Bandwidth)/Mbit)
	}
	return fmt.Sprintf("delay %v, loss %.0f %%", cmp.Or(l.Delay, defaultDelay), 100*l.Loss)
}

// SetLink changes the link from one machine to another.
func (w *World) SetLink(from, to *Machine, l Link) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.links[[2]*Machine{from, to}] = l
	from.release()
	to.release()
}

// Link returns the state of the link from one machine to another.
func (w *World) Link(from, to *Machine) Link {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.link(from, to)
}

// Heal makes all links, disks and clocks sound, and ends all pauses.
func (w *World) Heal() {
	w.mu.Lock()
	defer w.mu.Unlock()
	clear(w.links)
	for _, m := range w.machines {
		m.disk = soundDisk
		m.device = device{}
		m.paused = false
		m.endStutter()
		m.SetClock(0)
		m.notify()
	}
	for _, m := range w.machines {
		m.release()
	}
}

// The methods below need w.mu.

func (w *World) link(from, to *Machine) Link {
	if len(w.links) == 0 {
		return Link{}
	}
	return w.links[[2]*Machine{from, to}]
}

// drops reports whether packets from one machine to another are lost. dialler is the one of the two
// that opened the connection, or the sender of a UDP packet.
func (w *World) drops(from, to, dialler *Machine) bool {
	acceptor := to
	if dialler == to {
		acceptor = from
	}
	return from.off || to.off || w.link(from, to).Broken || w.link(dialler, acceptor).Firewall
}

// delay draws the transit time of a packet.
func (w *World) delay(from, to *Machine) time.Duration {
	l := w.link(from, to)
	distance := w.geography.between(from, to).Delay
	if l.Steady {
		return distance + l.Delay
	}
	return distance + w.between(cmp.Or(l.Delay, defaultDelay))
}

// loses draws whether a packet is lost by chance.
func (w *World) loses(from, to *Machine) bool {
	loss := w.link(from, to).Loss
	return loss > 0 && w.rand.Float64() < loss
}

// streamDelay draws the transit time of TCP data, with its retransmissions.
func (w *World) streamDelay(from, to *Machine) time.Duration {
	d := w.delay(from, to)
	for retry := firstRetry; retry < longestRetry && w.loses(from, to); retry *= 2 {
		d += retry
	}
	return d
}

// nextRetry is the time of TCP's next retransmission of what was first sent at since.
func nextRetry(since time.Time) time.Time {
	at := since.Add(firstRetry)
	for retry := 2 * firstRetry; at.Before(time.Now()); retry = min(2*retry, longestRetry) {
		at = at.Add(retry)
	}
	return at
}

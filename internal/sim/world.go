package sim

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcore/ringcore/internal/system"
	"github.com/ringcore/ringcore/internal/testenv"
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
}

// Run calls f with a new World, inside a Bubble.
func Run(t *testing.T, seed uint64, f func(t *testing.T, w *World)) {
	t.Helper()
	Bubble(t, func(t *testing.T) { f(t, NewWorld(t, seed)) })
}

// Bubble calls f in virtual time, inside a synctest bubble. If a mutex that is held over a wait stops
// virtual time, the test binary panics and names the goroutines concerned.
func Bubble(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	dog := startWatchdog(t.Name())
	defer dog.stop()
	synctest.Test(t, func(t *testing.T) {
		t.Helper()
		time.Sleep(time.Until(epoch))
		dog.watchBubble(t)
		t.Cleanup(func() { time.Sleep(time.Minute) }) // for libraries' goroutines to end; synctest fails on any that is left
		f(t)
	})
}

// NewWorld makes a World without machines, for a test that runs in a Bubble. Its files are removed with the test.
func NewWorld(t testing.TB, seed uint64) *World {
	t.Helper()
	return &World{
		t: t, dir: testenv.MemoryDir(t), rand: rand.New(rand.NewPCG(seed, 0)),
		machines: make(map[netip.Addr]*Machine), links: make(map[[2]*Machine]Link),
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
	// Cut loses all packets. Neither side can connect then, but data of open connections still arrives in
	// the other direction.
	Cut bool
	// Firewall drops UDP, and both directions of the connections that the sender has dialled. Those that
	// the receiver dials work.
	Firewall bool
	Delay    time.Duration // mean time in transit; 100 µs if zero
	Steady   bool          // every packet takes exactly Delay
	Loss     float64       // share of packets lost, below 1; TCP sends them again
}

// String describes the link, for timelines.
func (l Link) String() string {
	switch {
	case l.Cut:
		return "cut"
	case l.Firewall:
		return "firewall"
	case l == Link{}:
		return "healthy"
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
		m.disk, m.paused = soundDisk, false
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
	return from.off || to.off || w.link(from, to).Cut || w.link(dialler, acceptor).Firewall
}

// delay draws the transit time of a packet.
func (w *World) delay(from, to *Machine) time.Duration {
	l := w.link(from, to)
	if l.Steady {
		return l.Delay
	}
	return w.between(cmp.Or(l.Delay, defaultDelay))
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

const (
	watchEvery = time.Second            // of real time, between two looks at a bubble
	tickEvery  = 100 * time.Millisecond // of virtual time
)

// A stall is a reason why virtual time stands still: it advances only while all goroutines wait for the bubble itself.
type stall struct {
	looks  int  // in a row, before it is reported
	fatal  bool // the bubble can never go on
	advice string
}

// The fatal stalls go by the states of the goroutines, so a slow machine does not cause them. A mutex of the whole
// process may be held by another test, but not for so long.
var (
	onMutex  = &stall{3, true, "a mutex is held by a goroutine that waits. Release it before the wait. Blocked on it"}
	onSocket = &stall{10, true, "a goroutine waits for a real socket or pipe. Use the simulated network, or test in real time. Waiting"}
	busy     = &stall{30, false, "a goroutine never waits. A loop needs a time.Sleep, since computing takes no virtual time. Running now"}
)

// watchdog runs outside a bubble, and reports its stalls. A fatal one ends the test binary.
type watchdog struct {
	bubble  atomic.Pointer[string] // as stack traces name it
	ticks   atomic.Int64
	done    chan struct{}
	running sync.WaitGroup
}

func startWatchdog(test string) *watchdog {
	d := &watchdog{done: make(chan struct{})}
	d.running.Go(func() { d.watch(test) })
	return d
}

func (d *watchdog) watch(test string) {
	tick := time.NewTicker(watchEvery)
	defer tick.Stop()
	var last *stall
	for seen, looks := int64(0), 0; ; {
		select {
		case <-d.done:
			return
		case <-tick.C:
		}
		if now := d.ticks.Load(); now != seen || d.bubble.Load() == nil {
			seen, last = now, nil
			continue
		}
		began := time.Now()
		stacks := allStacks()
		why, culprits := diagnose(stacks, *d.bubble.Load())
		tick.Reset(max(watchEvery, 20*time.Since(began))) // a look stops all goroutines, and a large cluster has many
		if why != last {
			last, looks = why, 0
		}
		if looks++; looks != why.looks {
			continue
		}
		report := fmt.Sprintf("%s: virtual time cannot advance, because %s:\n\n%s\n\nAll goroutines: %s",
			test, why.advice, strings.Join(culprits, "\n\n"), testenv.Keep("stacks", stacks))
		if why.fatal {
			panic(report)
		}
		fmt.Fprintln(os.Stderr, report) // t.Log would be lost when the test times out
	}
}

func (d *watchdog) stop() {
	close(d.done)
	d.running.Wait()
}

var bubbleName = regexp.MustCompile(`synctest bubble \d+`)

// watchBubble is called inside the bubble, and counts its ticks until the test's last cleanup.
func (d *watchdog) watchBubble(t *testing.T) {
	d.bubble.Store(new(bubbleName.FindString(string(debug.Stack()))))
	var counter sync.WaitGroup
	ctx, stop := context.WithCancel(context.Background())
	counter.Go(func() {
		for system.Sleep(ctx, tickEvery) {
			d.ticks.Add(1)
		}
	})
	t.Cleanup(func() { stop(); counter.Wait() })
}

func allStacks() string {
	for buf := make([]byte, 4<<20); ; buf = make([]byte, 4*len(buf)) {
		if n := runtime.Stack(buf, true); n < len(buf) {
			return string(buf[:n])
		}
	}
}

// diagnose returns the stall of a bubble whose time stands still, and the stacks of the goroutines that cause it.
func diagnose(stacks, bubble string) (*stall, []string) {
	found := make(map[*stall][]string)
	for stack := range strings.SplitSeq(stacks, "\n\n") {
		header, _, _ := strings.Cut(stack, "\n")
		switch {
		case bubbleName.FindString(header) != bubble, strings.Contains(header, "(durable)"):
		case strings.Contains(header, "Mutex."):
			found[onMutex] = append(found[onMutex], stack)
		case strings.Contains(header, "IO wait"):
			found[onSocket] = append(found[onSocket], stack)
		default:
			found[busy] = append(found[busy], stack)
		}
	}
	for _, why := range []*stall{busy, onSocket, onMutex} { // each may be what the next ones wait for
		if len(found[why]) > 0 {
			return why, found[why]
		}
	}
	return busy, nil
}

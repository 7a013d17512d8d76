package e2e

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/cli/internal/serve"
	"github.com/ringcore/ringcore/dataplane/wire"
)

const lanClient = byte(2) // the place of the load

func lanNode(seat int) byte { return byte(10 + seat) }

// testbed is three to five node processes in a network of their own. The first has a small disk and never leaves.
type testbed struct {
	t     *testing.T
	lan   *lan
	disk  string
	seats [6]*process // nil where no node is; a successor stands beside the node that it replaces
	born  int

	victims []string // of this round: callers who ask them directly may fail
}

func newTestbed(t *testing.T) *testbed {
	b := &testbed{t: t, disk: smallDisk(t, 256)}
	hosts := []byte{lanClient}
	for seat := range b.seats {
		hosts = append(hosts, lanNode(seat))
	}
	b.lan = newLAN(t, hosts...)
	b.start("--data-dir", filepath.Join(b.disk, "n1"))
	b.start("--join", b.seats[0].addr)
	b.start("--join", b.seats[0].addr)
	settle(t, b.nodes()...)
	return b
}

func (b *testbed) nodes() []*process {
	return slices.DeleteFunc(slices.Clone(b.seats[:]), func(p *process) bool { return p == nil })
}

func (b *testbed) place(p *process) byte { return lanNode(slices.Index(b.seats[:], p)) }

// victim chooses a random node but those given.
func (b *testbed) victim(not ...*process) *process {
	others := slices.DeleteFunc(b.nodes(), func(p *process) bool { return slices.Contains(not, p) })
	p := others[rand.IntN(len(others))]
	b.victims = append(b.victims, p.name)
	return p
}

// start starts a new node on a free seat.
func (b *testbed) start(args ...string) *process {
	b.born++
	seat, name := slices.Index(b.seats[:], nil), fmt.Sprint("n", b.born)
	if !slices.Contains(args, "--data-dir") {
		args = append(args, "--data-dir", filepath.Join(b.t.TempDir(), name))
	}
	args = append(args, "--name", name, "--addr", b.lan.addr(lanNode(seat), lanPort), "--insecure", "--partitions", "16", "--log-level", "warn")
	p := &process{t: b.t, name: name, args: args, fixed: true, spawn: b.lan.spawn(lanNode(seat))}
	p.start()
	b.t.Cleanup(p.kill)
	p.awaitReady()
	b.seats[seat] = p
	return p
}

// reshape commits a join, a leave or a replacement. It returns the node that goes, if one does.
func (b *testbed) reshape() (leaver *process) {
	first, size := b.seats[0], len(b.nodes())
	switch {
	case rand.IntN(3) == 0:
		leaver = b.victim(first)
		successor := b.start()
		successor.ok("cluster", "join", first.addr)
		first.ok("cluster", "replace", leaver.name, successor.name)
		first.ok("cluster", "commit")
	case size == 3 || size == 4 && rand.IntN(2) == 0:
		b.start("--join", first.addr)
		return nil
	default:
		leaver = b.victim(first)
		first.ok("cluster", "leave", leaver.name, "--commit")
	}
	return leaver
}

// A fault strikes a node, and returns the function that heals it.
type fault struct {
	name   string
	kind   faultKind
	inject func(b *testbed, victim *process) (heal func())
}

// faultKind says what callers may notice. No fault excuses a wrong answer.
type faultKind int

const (
	single faultKind = iota // no error, and no wait longer than it takes to notice a failed node
	churn                   // no error
	outage                  // partitions may lose their majority
)

var faults = []fault{
	{"kill", single, killNode},
	{"term", single, func(_ *testbed, p *process) func() { p.stop(); return p.restart }},
	{"stop", single, stopNode},
	{"bounce", single, func(_ *testbed, p *process) func() { p.kill(); p.restart(); return func() {} }}, // while its leases run
	{"clock-ahead", single, restartWith(serve.TestClockEnv + "=1h@2s")},
	{"clock-behind", single, restartWith(serve.TestClockEnv + "=-1h@2s")},
	{"full-disk", single, func(b *testbed, _ *process) func() { return ballast(b.t, b.disk, 0) }},
	{"cut", single, links(cut, cut, false)},
	{"cut-out", single, links(cut, 0, false)},
	{"cut-in", single, links(0, cut, false)},
	{"firewall-out", single, links(firewall, 0, false)},
	{"firewall-in", single, links(0, firewall, false)},
	{"isolate", single, links(cut, cut, true)},
	{"slow", single, links(slowLink, slowLink, true)},
	{"cut-one", single, cutOneLink},
	{"wipe", single, wipeNode},
	{"reshape", churn, duringChange(func(*testbed, *process) func() { return func() {} })},
	{"reshape-kill", churn, duringChange(killNode)},
	{"reshape-stop", churn, duringChange(stopNode)},
	{"reshape-isolate", churn, duringChange(links(cut, cut, true))},
	{"failpoint", churn, killAtFailpoint},
	{"two", outage, func(b *testbed, p *process) func() {
		heal := killNode(b, p)
		time.Sleep(rand.N(2 * time.Second))
		defer heal() // so that the majority has a stale member
		return stopNode(b, b.victim(p))
	}},
	{"kill-all", outage, func(b *testbed, _ *process) func() {
		killAll(b.nodes())
		return func() { restartAll(b.nodes(), false) }
	}},
}

const slowLink = int64(100 * time.Millisecond)

func killNode(_ *testbed, p *process) func() {
	p.kill()
	return p.restart
}

func stopNode(_ *testbed, p *process) func() {
	freeze(p)
	return func() { thaw(p) }
}

// wipeNode kills a node and deletes its consensus log, its slots' files or all its data.
func wipeNode(b *testbed, p *process) func() {
	p.kill()
	files, _ := filepath.Glob(filepath.Join(p.dir(), "clusters", "*", "vnodes", []string{"_consensus/log.bolt", "kv/p*.bolt", ""}[rand.IntN(3)]))
	for _, f := range files {
		if err := os.RemoveAll(f); err != nil {
			b.t.Fatal(err)
		}
	}
	return p.restart
}

// restartWith runs the victim with one of the binary's variables for tests.
func restartWith(variable string) func(*testbed, *process) func() {
	return func(_ *testbed, p *process) func() {
		restart := func(env ...string) {
			p.kill()
			p.env = env
			p.restart()
		}
		restart(base.TestEnv+"=1", variable)
		return func() { restart() }
	}
}

// killAtFailpoint lets the victim kill itself at a random step of the transfers that a change of its weight causes.
func killAtFailpoint(b *testbed, p *process) func() {
	points := slices.DeleteFunc(wire.Failpoints(), func(at wire.Failpoint) bool { return strings.HasPrefix(string(at), "fsm-") }) // passed at a start
	if len(b.nodes()) == 3 {                                                                                                      // else no slot can move
		b.start("--join", p.addr)
		settle(b.t, b.nodes()...)
	}
	heal := restartWith(fmt.Sprintf("%s=%s=kill", serve.FailpointEnv, points[rand.IntN(len(points))]))(b, p)
	b.awaitHealthy()
	_, _, _ = p.ringcore("cluster", "set", "weight", p.name, fmt.Sprint(1+rand.IntN(4)), "--commit") // it may die before it answers
	return heal
}

// links sets those from the victim to the other nodes and back, and optionally those with the load.
func links(out, in int64, load bool) func(*testbed, *process) func() {
	return func(b *testbed, p *process) func() {
		var peers []byte
		for _, other := range b.nodes() {
			peers = append(peers, b.place(other))
		}
		if load {
			peers = append(peers, lanClient)
		}
		return b.setLinks(b.place(p), out, in, peers...)
	}
}

// cutOneLink parts two nodes that both reach the others, so neither is a victim.
func cutOneLink(b *testbed, p *process) func() {
	other := b.victim(p)
	b.victims = nil
	return b.setLinks(b.place(p), cut, cut, b.place(other))
}

func (b *testbed) setLinks(host byte, out, in int64, peers ...byte) (heal func()) {
	for _, peer := range peers {
		b.lan.set(host, peer, out)
		b.lan.set(peer, host, in)
	}
	return func() { b.setLinks(host, 0, 0, peers...) }
}

// duringChange strikes a node that stays, while the members change.
func duringChange(inject func(*testbed, *process) func()) func(*testbed, *process) func() {
	return func(b *testbed, _ *process) func() {
		leaver := b.reshape()
		time.Sleep(rand.N(700 * time.Millisecond))
		heal := inject(b, b.victim(leaver))
		return func() {
			if heal(); leaver != nil {
				leaver.awaitExit(base.ExitOK)
				b.seats[slices.Index(b.seats[:], leaver)] = nil
			}
		}
	}
}

func (b *testbed) awaitHealthy() {
	settle(b.t, b.nodes()...)
	until(b.t, "the cluster is healthy", func() error {
		var s admin.StatusView
		if err := b.seats[0].get("/v1/cluster/status", &s); err != nil || !s.Healthy {
			return fmt.Errorf("%q, error %v", s.Reasons, err)
		}
		return nil
	})
}

package gossip

import (
	"bytes"
	"io"
	"iter"
	"log"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// bitFlips yields b with each of its bits flipped in turn.
func bitFlips(b []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for bit := range 8 * len(b) {
			damaged := bytes.Clone(b)
			damaged[bit/8] ^= 1 << (bit % 8)
			if !yield(damaged) {
				return
			}
		}
	}
}

// gossipCapture is a transport that keeps what memberlist sends, and answers nothing.
type gossipCapture struct {
	*memberlist.MockTransport
	packets, streams [][]byte
}

func (c *gossipCapture) WriteToAddress(b []byte, _ memberlist.Address) (time.Time, error) {
	c.packets = append(c.packets, bytes.Clone(b))
	return time.Now(), nil
}

func (c *gossipCapture) DialAddressTimeout(memberlist.Address, time.Duration) (net.Conn, error) {
	c.streams = append(c.streams, nil)
	conn, other := net.Pipe()
	return capturedStream{conn, &c.streams[len(c.streams)-1]}, other.Close()
}

type capturedStream struct {
	net.Conn
	written *[]byte
}

func (s capturedStream) Write(b []byte) (int, error) {
	*s.written = append(*s.written, b...)
	return len(b), nil
}

// gossipForm is how a sender wraps its messages.
type gossipForm struct {
	key      []byte
	label    string
	compress bool
}

// capture returns a ping, an epoch by UDP and by TCP, and a state exchange, as memberlist sends them to node a.
func (f gossipForm) capture(t *testing.T, epoch uint64) *gossipCapture {
	t.Helper()
	c := &gossipCapture{MockTransport: new(memberlist.MockNetwork).NewTransport("b")}
	mc := memberlist.DefaultLocalConfig()
	mc.Name, mc.Transport, mc.Logger = "b", c, log.New(io.Discard, "", 0)
	mc.SecretKey, mc.Label, mc.EnableCompression = f.key, f.label, f.compress
	mc.ProbeInterval, mc.GossipInterval, mc.PushPullInterval, mc.ProbeTimeout = 0, 0, 0, time.Nanosecond
	list, err := memberlist.Create(mc)
	if err != nil {
		t.Fatal(err)
	}
	defer list.Shutdown()
	a := &memberlist.Node{Name: "a", Addr: net.IPv4(127, 0, 0, 1), Port: 1}
	news := epochEvent{"0123456789abcde\xff", epoch}.encode() // long enough to be padded; as padding, the last byte exceeds it
	_, _ = list.Ping(a.Name, &net.UDPAddr{IP: a.Addr, Port: 1})
	_, _ = list.SendBestEffort(a, news), list.SendReliable(a, news)
	_, _ = list.Join([]string{a.Address()})
	if len(c.packets) != 2 || len(c.streams) != 2 {
		t.Fatalf("captured %d packets and %d streams", len(c.packets), len(c.streams))
	}
	return c
}

// sendStream writes stream to c, and returns when the other side has hung up.
func sendStream(t *testing.T, c net.Conn, stream []byte) {
	defer c.Close()
	_, _ = c.Write(stream) // the other side may hang up first
	_ = c.(interface{ CloseWrite() error }).CloseWrite()
	closedByServer(t, c)
}

func TestDamagedGossipIsDropped(t *testing.T) {
	testenv.Long(t)
	testenv.SlowUnderRace(t)
	simulate(t, func(t *testing.T, w *testNet) {
		key := bytes.Repeat([]byte{7}, 32)
		a := w.gossiper(GossipConfig{Identity: identity("a"), Key: key})
		udp, err := w.machine("b").Start().ListenPacket(t.Context(), w.machine("b").Addr(0))
		wantOK(t, err)
		sendPacket := func(packet []byte) {
			want := a.Figures().PacketsIn + 1
			_, err := udp.WriteTo(packet, net.UDPAddrFromAddrPort(netip.MustParseAddrPort(a.Addr())))
			if time.Sleep(time.Millisecond); err != nil || a.Figures().PacketsIn != want {
				t.Fatalf("the packet is not read: %v", err)
			}
		}
		for _, form := range []gossipForm{
			{key, "c1", true},
			{key, "c1", false},
			{key, "", true},
			{key, "", false},
			{nil, "c1", true},
			{nil, "c1", false},
			{nil, "", true},
			{nil, "", false},
		} {
			c := form.capture(t, 9)
			for _, packet := range c.packets {
				for damaged := range bitFlips(packet) {
					sendPacket(damaged)
				}
			}
			if form.key == nil || form.label == "" { // refused by their first bytes
				c.streams = c.streams[:1]
			}
			for _, stream := range c.streams {
				for damaged := range bitFlips(stream) {
					sendStream(t, w.connect(a.Addr()), damaged)
				}
			}
		}
		sound := gossipForm{key, "c1", true}
		sendPacket(sound.capture(t, 5).packets[1])
		if e := receive(t, a.epochs); e.epoch != 5 {
			t.Fatalf("heard %+v from a damaged message", e)
		}
		sendStream(t, w.connect(a.Addr()), sound.capture(t, 6).streams[0])
		if e := receive(t, a.epochs); e.epoch != 6 {
			t.Fatalf("heard %+v", e)
		}
	})
}

// The answer on a connection that the node has dialled is checked too.
func TestDamagedGossipAnswerIsDropped(t *testing.T) {
	simulate(t, func(t *testing.T, w *testNet) {
		key := bytes.Repeat([]byte{7}, 32)
		a := w.gossiper(GossipConfig{Identity: identity("a"), Key: key})
		seed := w.listen("b")
		answer := gossipForm{key: key, label: "c1"}.capture(t, 9).streams[0][2+len("c1"):] // answers have no label
		for damaged := range bitFlips(answer) {
			joined := make(chan int)
			go func() {
				n, _ := a.Join([]string{seed.Addr().String()})
				joined <- n
			}()
			c, err := seed.Accept()
			if err != nil {
				t.Fatal(err)
			}
			sendStream(t, c, damaged)
			if <-joined != 0 {
				t.Fatalf("joined by the answer %x", damaged)
			}
		}
	})
}

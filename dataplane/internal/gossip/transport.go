package gossip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/network"
	"github.com/ringcore/ringcore/internal/system"
)

const (
	maxPacket    = 64 << 10
	packetBuffer = 2 << 20               // of the UDP socket, for bursts
	errorPause   = 50 * time.Millisecond // after a failed accept or read, as without file descriptors
)

// netTransport is memberlist's transport over a node's Network. It counts packets, checks their
// encryption version, and bounds the number and memory of streams.
type netTransport struct {
	net      network.Network
	tcp      net.Listener
	udp      net.PacketConn
	counters *counters
	log      *log.Logger

	packets chan *memberlist.Packet
	streams chan net.Conn

	ctx     context.Context // ends at Shutdown
	cancel  context.CancelFunc
	readers sync.WaitGroup
}

// listen opens the sockets of c, and stores their port there.
func listen(nw network.Network, c *memberlist.Config, counters *counters, budget *memory.Budget) (*netTransport, error) {
	t := &netTransport{net: nw, counters: counters, log: c.Logger, packets: make(chan *memberlist.Packet), streams: make(chan net.Conn)}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	tries, rest := 5, 10*time.Millisecond // a child process between fork and exec may still hold the port
	if c.BindPort == 0 {
		tries, rest = 10, 0 // a port that is free for TCP may be taken for UDP
	}
	addr := net.JoinHostPort(c.BindAddr, strconv.Itoa(c.BindPort))
	err := t.listen(addr)
	for ; tries > 1 && system.IsAddrInUse(err); tries-- {
		time.Sleep(rest)
		err = t.listen(addr)
	}
	if err != nil {
		t.cancel()
		return nil, err
	}
	c.BindPort = t.tcp.Addr().(*net.TCPAddr).Port
	t.readers.Go(t.readPackets)
	t.readers.Go(func() { t.acceptStreams(budget) })
	return t, nil
}

// listen opens both sockets on one port.
func (t *netTransport) listen(addr string) (err error) {
	if t.tcp, err = t.net.Listen(t.ctx, addr); err != nil {
		return err
	}
	if t.udp, err = t.net.ListenPacket(t.ctx, t.tcp.Addr().String()); err != nil {
		return errors.Join(err, t.tcp.Close())
	}
	if udp, ok := t.udp.(*net.UDPConn); ok {
		for size := packetBuffer; size > maxPacket && udp.SetReadBuffer(size) != nil; {
			size /= 2
		}
	}
	return nil
}

// readPackets passes packets to memberlist until Shutdown.
func (t *netTransport) readPackets() {
	buf := make([]byte, maxPacket)
	for t.ctx.Err() == nil {
		n, from, err := t.udp.ReadFrom(buf)
		if err != nil {
			t.pauseAfter("read packet", err)
			continue
		}
		t.counters.update(func(f *GossipFigures) { f.PacketsIn++; f.BytesIn += uint64(n) })
		if !acceptsPacket(buf[:n]) {
			t.log.Printf("[ERR] memberlist: packet dropped: %v %s", errVersion, memberlist.LogAddress(from))
			continue
		}
		select {
		case t.packets <- &memberlist.Packet{Buf: bytes.Clone(buf[:n]), From: from, Timestamp: time.Now()}:
		case <-t.ctx.Done():
		}
	}
}

// acceptStreams passes TCP connections to memberlist until Shutdown. memberlist bounds neither their
// number nor their memory: it buffers up to 20 MiB of each before it checks the key.
func (t *netTransport) acceptStreams(budget *memory.Budget) {
	limiter := socket.NewLimiter(socket.ProcessLimits().Gossip)
	for t.ctx.Err() == nil {
		c, err := t.tcp.Accept()
		if err != nil {
			t.pauseAfter("accept connection", err)
			continue
		}
		slot := limiter.Wait(t.ctx.Done(), socket.HandshakeGrace, func() { socket.Abort(c) })
		stream := &inboundStream{Conn: &versionCheckedConn{Conn: c}, slot: slot, account: memory.NewAccount(budget)}
		select {
		case t.streams <- stream:
		case <-t.ctx.Done():
			_ = stream.Close()
		}
	}
}

// pauseAfter logs a socket's error and waits a moment, unless Shutdown has caused it.
func (t *netTransport) pauseAfter(op string, err error) {
	if system.Sleep(t.ctx, errorPause) {
		t.log.Printf("[ERR] memberlist: %s: %v", op, err)
	}
}

// FinalAdvertiseAddr implements memberlist.Transport. Open has chosen the address.
func (t *netTransport) FinalAdvertiseAddr(host string, port int) (net.IP, int, error) {
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return nil, 0, fmt.Errorf("advertised gossip address: %w", err)
	}
	return ip.Unmap().AsSlice(), port, nil
}

// PacketCh implements memberlist.Transport.
func (t *netTransport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// StreamCh implements memberlist.Transport.
func (t *netTransport) StreamCh() <-chan net.Conn { return t.streams }

// WriteTo implements memberlist.Transport.
func (t *netTransport) WriteTo(b []byte, to string) (time.Time, error) {
	addr, err := net.ResolveUDPAddr("udp", to)
	if err != nil {
		return time.Time{}, err
	}
	t.counters.update(func(f *GossipFigures) { f.PacketsOut++; f.BytesOut += uint64(len(b)) })
	_, err = t.udp.WriteTo(b, addr)
	return time.Now(), err
}

// WriteToAddress implements memberlist.NodeAwareTransport.
func (t *netTransport) WriteToAddress(b []byte, to memberlist.Address) (time.Time, error) {
	return t.WriteTo(b, to.Addr)
}

// DialTimeout implements memberlist.Transport.
func (t *netTransport) DialTimeout(to string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(t.ctx, timeout)
	defer cancel()
	c, err := t.net.Dial(ctx, to)
	if err != nil {
		return nil, err
	}
	return &versionCheckedConn{Conn: c}, nil
}

// DialAddressTimeout implements memberlist.NodeAwareTransport.
func (t *netTransport) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return t.DialTimeout(to.Addr, timeout)
}

// Shutdown implements memberlist.Transport.
func (t *netTransport) Shutdown() error {
	t.cancel()
	_, _ = t.tcp.Close(), t.udp.Close() // it may be called again
	t.readers.Wait()
	return nil
}

// inboundStream carries one message. What is read of it is charged until it is closed.
type inboundStream struct {
	net.Conn
	slot    *socket.Slot
	account *memory.Account
}

func (s *inboundStream) Read(p []byte) (int, error) {
	n, err := s.Conn.Read(p)
	if refusal := s.account.Grow(2 * n); refusal != nil { // memberlist's buffer grows by doubling
		return 0, refusal
	}
	return n, err
}

func (s *inboundStream) Close() error {
	s.account.Release()
	s.slot.Release()
	return s.Conn.Close()
}

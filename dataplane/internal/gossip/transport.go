package gossip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/network"
	"github.com/ringcore/ringcore/internal/platform/system"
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
	// A child process between fork and exec may still hold the port.
	tries := 5
	rest := 10 * time.Millisecond
	if c.BindPort == 0 {
		// A port that is free for TCP may be taken for UDP.
		tries = 10
		rest = 0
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
	// The errors are dropped because the sockets may be closed already.
	_ = t.tcp.Close()
	_ = t.udp.Close()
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

// memberlist authenticates all of an encrypted message but its encryption version. If that is
// damaged to 0, it strips padding that is not there, and panics or truncates the message. Nodes
// send only version 1, so the transport lets no other reach memberlist.
//
//	packet   label | version u8 | nonce, ciphertext
//	stream   label | type u8 | length u32 | version u8 | nonce, ciphertext
//	label    244 | length u8 | text; or nothing, as in the answer on a stream
const (
	encryption = 1
	labelType  = 244
	streamHead = 1 + 4
)

var errVersion = errors.New("message is damaged, or not encrypted as this cluster's gossip is")

// encryptionVersion returns the version of the message that begins with b, in which head bytes
// lie between label and version. ok is false if b ends before it.
func encryptionVersion(b []byte, head int) (version byte, ok bool) {
	if len(b) > 0 && b[0] == labelType {
		if len(b) < 2 {
			return 0, false
		}
		head += 2 + int(b[1])
	}
	if len(b) <= head {
		return 0, false
	}
	return b[head], true
}

// acceptsPacket reports whether memberlist may see packet.
func acceptsPacket(packet []byte) bool {
	version, ok := encryptionVersion(packet, 0)
	return ok && version == encryption
}

// versionCheckedConn fails the read that brings another encryption version. A connection carries
// one message in each direction.
type versionCheckedConn struct {
	net.Conn
	start    []byte // what has been read, until the version is among it
	accepted bool
}

func (c *versionCheckedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.accepted {
		return n, err
	}
	c.start = append(c.start, p[:n]...)
	version, ok := encryptionVersion(c.start, streamHead)
	if ok && version != encryption {
		return 0, errVersion
	}
	c.accepted = ok
	return n, err
}

// Timeouts for finding the address to advertise. They wait for the resolver and for this machine, not for a peer.
const (
	lookupTimeout = 2 * time.Second
	reachTimeout  = 500 * time.Millisecond
)

// reachableIP returns the IP address at which other nodes reach the listener on bound and port.
// host is the advertised name or address, or empty.
//
// A name may not resolve yet, or resolve to a stale address, as a pod's does for half a minute
// after its start. Then this machine's own address is used.
func reachableIP(host string, bound netip.Addr, port int) netip.Addr {
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip
	}
	own := ownAddrs()
	if host != "" {
		ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
		defer cancel()
		named, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // on failure there are none
		named = slices.DeleteFunc(named, func(ip netip.Addr) bool { return ip.IsLoopback() != bound.IsLoopback() })
		isOwn := func(ip netip.Addr) bool { return slices.Contains(own, ip.Unmap()) }
		if i := slices.IndexFunc(named, isOwn); i >= 0 {
			return named[i].Unmap()
		}
		for _, ip := range named { // the address may forward the port to this machine
			if reaches(netip.AddrPortFrom(ip, uint16(port))) {
				return ip.Unmap()
			}
		}
	}
	if !bound.IsUnspecified() || len(own) == 0 {
		return bound
	}
	return own[0]
}

// ownAddrs returns the addresses of this machine's interfaces, the likeliest to be known to others first.
func ownAddrs() []netip.Addr {
	all, _ := net.InterfaceAddrs() // an error yields no addresses
	var ips []netip.Addr
	for _, a := range all {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			ips = append(ips, p.Addr().Unmap())
		}
	}
	rank := func(ip netip.Addr) int {
		switch {
		case ip.IsLoopback():
			return 3
		case ip.IsLinkLocalUnicast():
			return 2
		case ip.Is6():
			return 1
		}
		return 0
	}
	slices.SortStableFunc(ips, func(a, b netip.Addr) int { return rank(a) - rank(b) })
	return ips
}

func reaches(addr netip.AddrPort) bool {
	c, err := net.DialTimeout("tcp", addr.String(), reachTimeout)
	if err != nil {
		return false
	}
	_ = c.Close()
	return true
}

// advertise returns the IP address and port to advertise. The listener must be open.
func (c *GossipConfig) advertise(bind string, port int) (string, int) {
	bound, err := netip.ParseAddr(bind)
	if err != nil {
		bound = netip.IPv4Unspecified()
	}
	host := c.Advertise
	if h, p, err := net.SplitHostPort(host); err == nil {
		if n, err := strconv.Atoi(p); err == nil {
			host, port = h, n
		}
	}
	return reachableIP(host, bound, port).String(), port
}

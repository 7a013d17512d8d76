// Package network is how a node opens sockets: through the operating system, or in a simulation.
package network

import (
	"context"
	"net"
)

// Network opens sockets. Addresses are host:port.
type Network interface {
	// Listen accepts TCP connections.
	Listen(ctx context.Context, addr string) (net.Listener, error)
	// ListenPacket sends and receives UDP packets.
	ListenPacket(ctx context.Context, addr string) (net.PacketConn, error)
	// Dial opens a TCP connection.
	Dial(ctx context.Context, addr string) (net.Conn, error)
}

// OS is the operating system's network.
type OS struct{}

// Listen implements Network.
func (OS) Listen(ctx context.Context, addr string) (net.Listener, error) {
	return new(net.ListenConfig).Listen(ctx, "tcp", addr)
}

// ListenPacket implements Network.
func (OS) ListenPacket(ctx context.Context, addr string) (net.PacketConn, error) {
	return new(net.ListenConfig).ListenPacket(ctx, "udp", addr)
}

// Dial implements Network.
func (OS) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}

// OrOS returns n, or the operating system's network if n is nil.
func OrOS(n Network) Network {
	if n == nil {
		return OS{}
	}
	return n
}

package gossip

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"
)

// Timeouts for finding the address to advertise.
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

// ownAddrs are those of this machine's interfaces, the likeliest to be known to others first.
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

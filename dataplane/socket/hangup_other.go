//go:build !linux

package socket

import "net"

// HungUp always returns false on this system.
func HungUp(net.Conn) bool { return false }

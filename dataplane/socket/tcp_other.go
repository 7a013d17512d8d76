//go:build !linux

package socket

import "net"

// HungUp always returns false on this system.
func HungUp(net.Conn) bool { return false }

// Hold does nothing: the FIN is sent separately from the data.
func (k *Conn) Hold(bool) {}

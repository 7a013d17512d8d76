package socket

import "syscall"

// Hold sets TCP_CORK, which delays writes until CloseWrite, or for 200 ms. The FIN then arrives
// with the data, so the peer sees it before it sends another request. Hold(false) sends the
// data.
func (k *Conn) Hold(on bool) {
	value := 0
	if on {
		value = 1
	}
	_ = k.raw.Control(func(fd uintptr) {
		_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_CORK, value) // on failure the FIN is sent separately
	})
}

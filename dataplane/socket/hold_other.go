//go:build !linux

package socket

// Hold does nothing: the FIN is sent separately from the data.
func (k *Conn) Hold(bool) {}

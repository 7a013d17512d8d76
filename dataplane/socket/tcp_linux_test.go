package socket_test

import (
	"testing"

	"github.com/ringcore/ringcore/dataplane/socket"
)

func TestAbortAndHungUpUnderTLS(t *testing.T) {
	ln, cfg := listenTLS(t)
	dialled, accepted, err := connectTLS(t, ln, cfg)
	check(t, err)
	if socket.HungUp(accepted) {
		t.Error("an open connection has hung up")
	}
	socket.Abort(dialled)
	if _, err := accepted.Read(make([]byte, 1)); err == nil || !socket.HungUp(accepted) {
		t.Errorf("after the client has gone: read %v, hung up %v", err, socket.HungUp(accepted))
	}

	dialled, accepted = connect(t, ln) // before the handshake
	socket.Abort(accepted)
	if _, err := dialled.Read(make([]byte, 1)); err == nil {
		t.Error("an aborted connection is still open")
	}
}

package gossip

import (
	"errors"
	"net"
)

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

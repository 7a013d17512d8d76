package routing

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Replicas usually agree. A coordinator that has one long reply sends its digest with the next read, and a
// replica with the same reply only confirms it.
//
//	body of an OpRead with FlagDigest: xxHash64 u64 | length u32 | call
//	answer, if it is OK: empty if the digest matches; else 1 u8 | reply
const (
	digestFrom = 1 << 10 // the shortest reply, in bytes, that is worth hashing at both ends
	digestSize = 12
	digestElse = 1
)

func appendDigest(dst, reply []byte) []byte {
	dst = binary.BigEndian.AppendUint64(dst, xxhash.Sum64(reply))
	return binary.BigEndian.AppendUint32(dst, uint32(len(reply)))
}

// own is this node's long reply to a read, and its digest. The digest is computed before the
// reply is passed to code that may change it.
type own struct {
	reply  []byte
	digest []byte
}

// expand returns the receiver of the answer to o's digest. It passes the full reply to done.
func (o own) expand(done wire.ReplyFunc) wire.ReplyFunc {
	return func(code wire.Code, epoch uint64, body []byte) {
		switch {
		case code != wire.OK:
		case len(body) == 0:
			body = o.reply
		case body[0] == digestElse:
			body = body[1:]
		default:
			code, body = wire.Internal, message("the answer to a digest has the unknown form %d", body[0])
		}
		done(code, epoch, body)
	}
}

// comparer replies to a digest read.
type comparer struct {
	to     wire.Replier
	digest [digestSize]byte
}

// cutDigest strips the digest from body, and returns the receiver for the reply.
func cutDigest(to wire.Replier, body []byte) (wire.Replier, []byte, error) {
	if len(body) < digestSize {
		return to, nil, wire.ErrBody
	}
	return &comparer{to, [digestSize]byte(body)}, body[digestSize:], nil
}

// Reply implements wire.Replier.
func (c *comparer) Reply(code wire.Code, epoch uint64, body []byte) {
	if code == wire.OK {
		if string(appendDigest(nil, body)) == string(c.digest[:]) {
			body = nil
		} else {
			body = append([]byte{digestElse}, body...)
		}
	}
	c.to.Reply(code, epoch, body)
}

package routing

import (
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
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

// withDigest turns a read of node into a digest read, if the local reply is long. It wraps done,
// which still receives the full reply.
func (q *read) withDigest(node ring.NodeID, h *wire.Header, body []byte, done func(wire.Frame, error)) ([]byte, func(wire.Frame, error)) {
	q.mu.Lock()
	own := q.own
	q.mu.Unlock()
	if own.reply == nil || digestSize+len(body) > wire.MaxBody || !q.o.r.Digests(node) {
		return body, done
	}
	h.Flags |= wire.FlagDigest
	return slices.Concat(own.digest, body), func(f wire.Frame, err error) {
		switch {
		case err != nil || f.Code != wire.OK:
		case len(f.Body) == 0:
			f.Body = own.reply
		case f.Body[0] == digestElse:
			f.Body = f.Body[1:]
		default:
			f.Code, f.Body = wire.Internal, message("an answer to a digest of form %d", f.Body[0])
		}
		done(f, err)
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

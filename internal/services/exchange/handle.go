package exchange

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/metadata/ring"
)

// A worker names its try by a handle, which is this in base64:
//
//	u8 version | 16 random bytes | began i64 | uvarint len, node | uvarint len, worker | rest: key of the task's record
//
// The token of the try's claim is a hash of the service and the handle. So any later leader can verify a handle with
// nothing but the task's record, and the nodes need share no secret. A handle that is changed in any way, or is sent to
// another service, stands for another token, which no record has. Nor does reading the record reveal the handle.
const (
	handleVersion = 1
	secretSize    = 16
	handleHead    = 1 + secretSize + 8
)

// Claim names a try on a worker.
type Claim struct {
	Service string `json:"service"`
	Record  []byte `json:"record"` // the key that the task's record had when the try began
	Token   uint64 `json:"token"`
}

// handle is what a handle says. Nothing of it is proven until a stand-in or a record is found to have its token.
type handle struct {
	Claim
	Began  time.Time   `json:"began"`
	Node   ring.NodeID `json:"node"` // of the try's first stand-in
	Worker string      `json:"worker"`
}

// seal returns the text of a new handle, and its token.
func (h *handle) seal() (text string, token uint64) {
	b := make([]byte, 1+secretSize, handleHead+4+len(h.Node)+len(h.Worker)+len(h.Record))
	b[0] = handleVersion
	_, _ = rand.Read(b[1:]) // it never fails
	b = binary.BigEndian.AppendUint64(b, uint64(h.Began.UnixMicro()))
	b = wire.AppendString(b, string(h.Node))
	b = wire.AppendString(b, h.Worker)
	b = append(b, h.Record...)
	return base64.RawURLEncoding.EncodeToString(b), tokenOf(h.Service, b)
}

func tokenOf(service string, handle []byte) uint64 {
	sum := sha256.Sum256(append(wire.AppendString(nil, service), handle...))
	return binary.BigEndian.Uint64(sum[:]) | taskcall.WorkerBit
}

// ErrNoHandle refuses a handle that no node has made.
var ErrNoHandle error = wire.Errorf(wire.BadRequest, "the handle is not that of a try: send it exactly as the reply to the poll has it")

func parseHandle(service, text string) (handle, error) {
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(b) < handleHead || b[0] != handleVersion {
		return handle{}, ErrNoHandle
	}
	node, rest, hasNode := wire.CutBytes(b[handleHead:])
	worker, record, hasWorker := wire.CutBytes(rest)
	began := time.UnixMicro(int64(binary.BigEndian.Uint64(b[1+secretSize:]))).UTC()
	if !hasNode || !hasWorker || len(record) == 0 || began.Year() < 0 || began.Year() > 9999 { // JSON has no other years
		return handle{}, ErrNoHandle
	}
	claim := Claim{Service: service, Record: record, Token: tokenOf(service, b)}
	return handle{Claim: claim, Began: began, Node: ring.NodeID(node), Worker: string(worker)}, nil
}

package typed

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"time"

	"github.com/ringcore/ringcore"
)

// Once returns the command with an idempotency key, such as an order number or a UUID, of up to 255 bytes:
//
//	receipt, err := pay.Once(order).Do(ctx, node, "ann", Pay{Cents: 500})
//
// The command's reply is stored with its writes, for KeepReply. A repeat with the same key and idempotency key gets
// that reply and does nothing, so a call that has failed in any way, with ErrMaybe too, may be repeated. A repeat
// with another command or other arguments is refused. A command that returns an error has stored nothing, and runs
// again. The service must be exact.
func (c Command[A, R]) Once(idempotencyKey string) Command[A, R] {
	c.once = idempotencyKey
	return c
}

// repliesMap names the map of a key's stored replies, by idempotency key. A value is the first bytes of the SHA-256 of
// the command, and then the reply.
const (
	repliesMap  = "\x00replies"
	requestHash = 16
)

// runOnce runs the command cmd, which f does with args, unless its reply is stored under id.
func (f *Method) runOnce(tx *ringcore.Tx, id, cmd, args []byte) ([]byte, error) {
	sum, kept := sha256.Sum256(cmd), tx.Map(repliesMap)
	if value, ok := kept.Get(id); ok {
		if reply, same := bytes.CutPrefix(value, sum[:requestHash]); same {
			return reply, nil
		}
		return nil, ringcore.Errorf(ringcore.CodeBadRequest,
			"the idempotency key %q belongs to an earlier request, which has run, with another command or other arguments; "+
				"this one has not run. If it is a repeat, do not send it under a new key: it would run twice", id)
	}
	if err := tx.Err(); err != nil {
		return nil, err
	}
	reply, err := f.run(tx, args)
	if err != nil {
		return nil, err
	}
	kept.PutUntil(id, append(sum[:requestHash:requestHash], reply...), tx.Now().Add(cmp.Or(f.keepReply, 24*time.Hour)))
	return reply, tx.Err()
}

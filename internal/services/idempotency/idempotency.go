// Package idempotency is how the body of a typed command carries an idempotency key:
//
//	"\x02\x00i" | uvarint len, key | rest: the body without a key
//
// The first bytes read as a method name that no author can have, so a node of an older release answers
// not_supported and runs nothing. A [Fingerprint] tells a repeat from another request. The package does no I/O.
package idempotency

import (
	"bytes"

	"github.com/ringcore/ringcore/dataplane/wire"
)

const (
	marker = "\x02\x00i"
	maxKey = 255
)

// Wrap adds key to body. An empty key adds nothing.
func Wrap(key string, body []byte) ([]byte, error) {
	switch {
	case key == "":
		return body, nil
	case len(key) > maxKey:
		return nil, wire.Errorf(wire.BadRequest, "the idempotency key is %d bytes long, over %d: use a UUID or a hash", len(key), maxKey)
	}
	b := append(make([]byte, 0, len(marker)+2+len(key)+len(body)), marker...)
	return append(wire.AppendBytes(b, []byte(key)), body...), nil
}

// Unwrap undoes Wrap. If body has no key, it returns body and false.
func Unwrap(body []byte) (key, inner []byte, ok bool) {
	if rest, marked := bytes.CutPrefix(body, []byte(marker)); marked {
		if key, inner, ok = wire.CutBytes(rest); ok && len(key) > 0 && len(key) <= maxKey {
			return key, inner, true
		}
	}
	return nil, body, false
}

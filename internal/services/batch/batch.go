// Package batch is the format in which typed.Command.DoAll sends several commands for one partition as one. It does no I/O.
//
// A batch is an ordinary command, addressed to the key of its first call, so routers and clients forward and retry it like
// any other. Only the host that runs it knows more. Its body reads as the call of a method that no author can declare, so a
// release or a service that takes no batches answers not_supported, and runs nothing.
//
//	body    "\x06\x00batch" | for each call: uvarint len, key | uvarint len, body
//	reply   a wire.BatchedReply for each of the first calls
//
// The host may stop after any call. Those that the reply leaves out have not run, and the caller sends them again.
package batch

import "github.com/ringcore/ringcore/dataplane/wire"

const marker = "\x06\x00batch"

// Is reports whether body encodes a batch.
func Is(body []byte) bool { return len(body) >= len(marker) && string(body[:len(marker)]) == marker }

// Append adds a call to the body of a batch, which may be empty.
func Append(body, key, cmd []byte) []byte {
	if len(body) == 0 {
		body = append(body, marker...)
	}
	return wire.AppendBytes(wire.AppendBytes(body, key), cmd)
}

// Calls returns the encoded calls of a body for which Is holds.
func Calls(body []byte) []byte { return body[len(marker):] }

// Cut reads the first of some encoded calls. The results share their memory.
func Cut(calls []byte) (key, cmd, rest []byte, ok bool) {
	key, rest, _ = wire.CutBytes(calls)
	cmd, rest, ok = wire.CutBytes(rest)
	return key, cmd, rest, ok
}

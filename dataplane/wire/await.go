package wire

import (
	"crypto/sha256"
	"encoding/binary"
)

// An OpAwait is a query that the partition's leader answers once its reply differs from the one that the caller has.
// The Call's ID is the ReplyDigest of that one. It has no deadline, but may be answered at any time, also with the
// same reply. No node retries it: after a transient error the caller sends an OpQuery, and then waits again.

// CapAwait in a Hello's Caps says that the speaker knows OpAwait and OpCancel. A client sends none to others.
const CapAwait = "await"

// FollowCapability is the cluster's capability that lets nodes serve OpAwait. Without it they answer NotSupported.
const FollowCapability = "follow"

// ReplyDigest identifies the result of a query: its reply, or the code and message of its error. It is never 0.
func ReplyDigest(code Code, body []byte) uint64 {
	sum := sha256.Sum256(body)
	return max(binary.BigEndian.Uint64(sum[:])+uint64(code), 1)
}

package wire

// ReadOnly marks the message of a command that a standby has refused.
const ReadOnly = "this cluster is a standby, and takes no writes"

// importKey is the key of a call with CallRestore whose records keep their stamps.
const importKey = "import"

// ImportCall returns the call that merges records of an archive, encoded as an effect's are, into a majority of a
// partition's replicas. It needs no leader, also in an exact service.
func ImportCall(records []byte) Call {
	return Call{Key: []byte(importKey), Quorum: QuorumMajority, Primary: 1, Flags: CallRestore | CallBlind | CallStrict, Body: records}
}

// Imports reports whether c is an ImportCall.
func (c *Call) Imports() bool { return c.Flags&CallRestore != 0 && string(c.Key) == importKey }

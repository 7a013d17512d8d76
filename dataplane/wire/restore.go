package wire

// RestoreCapability is in use once all members restore only missing keys if asked to, and give the tasks that a timer
// starts IDs that follow from the timer.
const RestoreCapability = "restore"

// missingKey is the key of a call with CallRestore that leaves existing keys alone. An older node would replace them.
const missingKey = "missing"

// RestoreMissingCall returns the call that stores those records of a backup whose keys do not exist.
func RestoreMissingCall(bucket string, records []byte) Call {
	return Call{Bucket: bucket, Key: []byte(missingKey), Quorum: QuorumMajority, Primary: 1, Flags: CallRestore | CallBlind | CallStrict, Body: records}
}

// RestoresMissing reports whether c is a RestoreMissingCall.
func (c *Call) RestoresMissing() bool { return c.Flags&CallRestore != 0 && string(c.Key) == missingKey }

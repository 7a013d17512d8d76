package node

import "testing"

// A node starts and serves while the name that others are to call it by is not known yet.
func TestStartBeforeNameIsKnown(t *testing.T) {
	n := testNode(t, Config{Name: "n1", Partitions: 8, Addr: "0.0.0.0:0", Insecure: true, Advertise: "n1.ringcore.invalid"})
	mustPut(t, n, "key", "value")
	mustGet(t, n, "key", "value")
}

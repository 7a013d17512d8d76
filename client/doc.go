// Package client is the Go client for a Ringcore cluster. It caches the ring (the map from partitions to nodes),
// and sends each request straight to a replica of its key.
//
//	c, err := client.Open(ctx, client.Config{Addrs: []string{"127.0.0.1:7400"}})
//	defer c.Close()
//	err = c.Put(ctx, "bucket", []byte("key"), value, client.WriteOptions{})
//	obj, err := c.Get(ctx, "bucket", []byte("key"), client.ReadOptions{})
//
// Get, Put, Delete, Keys, Values, Clear and Ping use the key/value service, and GetMany and PutMany batch
// its requests. Command, Query and Cover call your own services as bytes; to call methods that are declared
// with package typed, pass typed.Client(c) to them instead. A [Session] adds read-your-writes and monotonic reads.
//
// In exact (strongly consistent) buckets, every request is linearizable. These buckets also support counters
// ([Client.Increment]), transactions ([Client.Transact]), locks with fencing numbers ([Client.Lock]) and a change
// feed ([Client.Watch]).
//
// # Quorums
//
// The zero values of [ReadOptions] and [WriteOptions] suit most calls. Their quorum fields choose how many of a key's
// replicas must answer: R for a read, and W for a write. They matter most in a quorum bucket, which has no leader.
// There a key's own replicas are its primaries, and a node that stands in for a primary that is down is a fallback. A
// strict quorum counts only primaries. A sloppy quorum counts fallbacks too, so it succeeds through more failures, but
// a read may miss a write that was acknowledged.
//
// # Connections
//
// A [Client] multiplexes all callers over one connection per node, plus a second one for values of 64 KiB
// or more. It fetches the ring again whenever a reply shows that the ring has changed. Close waits for its
// background goroutines.
//
// # Retries
//
// The client retries a request until its deadline, on other nodes if necessary, whenever that is safe:
//
//   - the request certainly did not run;
//   - it is a query or a blind write (one that does not read the old value), and so is idempotent;
//   - it is a command to a replicated exact bucket or service, whose leader recognizes a retry and repeats its
//     first reply.
//
// Any other command that may have run fails with [ErrMaybe].
//
// A slow query that needs no leader is hedged: it is also sent to another node, and the first reply wins.
// A node that is silent for about a second is avoided until it answers a probe.
package client

// Package load is the load generator behind `ringcore bench`. It depends only on the standard library and
// works with any key/value store: a [Target] is two functions.
//
//	l := &load.Load{
//		Target: load.Target{Put: put, Get: get}, Op: "mix", Reads: 95,
//		Callers: 64, Duration: 5 * time.Second, Keys: 100_000, Zipf: 0.99, Sizes: load.Size(100),
//	}
//	r := l.Run(ctx)
//	p99 := r.Latency.Quantile(0.99)
//
// # Closed and open loops
//
// Without a Rate the loop is closed: each caller waits for a reply before its next request. A stall then
// shows as only one slow reply per caller.
//
// With a Rate the loop is open: operations are due at fixed intervals, and any free caller sends the next
// one. If none was free, latency counts from when the operation was due, which avoids coordinated
// omission. Operations that were never sent are counted in Result.Unsent.
//
// # Goroutines
//
// Run starts one per caller and one for Progress, and waits for them. A Load supports one Run at a time.
package load

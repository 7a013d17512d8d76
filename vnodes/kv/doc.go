// Package kv is the key/value service: an ordinary vnode, plus its HTTP and Redis-protocol servers. The
// toolkit does not depend on it.
//
// A node registers [Service]. A [KV] puts, gets, deletes and lists through a [Cluster], the interface that
// it needs from the node. [KV.HTTPHandler] and [ServeRESP] serve clients. Package codec has the
// encodings of commands and records.
//
// The write with the newest stamp wins, unless the bucket keeps siblings. Conditional writes are exact
// with one replica. With several they are a read and then a write, and two may both succeed.
//
// No goroutine outlives the call that started it. ServeRESP runs one per connection.
package kv

// Package outbox is the write queue of a multiplexed connection, in nodes and in the client.
//
// Most of the cost of a short message is its system call, so frames are written together:
//
//   - A connection's reader holds the [socket.Cork] over the frames of one read; see [Batch]. When it releases the
//     cork, it writes what was queued meanwhile on any connection, as far as the kernel accepts it without blocking.
//   - A frame that is not urgent may linger until the next write, or the cork's timer.
//   - The goroutine that calls [Outbox.Run] does all other writes, and the only ones that block.
//
// The package starts no goroutine and closes no connection.
package outbox

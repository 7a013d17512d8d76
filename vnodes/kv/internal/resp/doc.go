// Package resp serves the Redis protocol. It turns commands into requests of a caller.Caller, and reaches whole
// buckets through a [Store]. docs/reference/redis.md lists the commands.
//
//	server.go                  accepting connections, and ending them without losing a request
//	reader.go, reply.go        the protocol's encoding
//	conn.go, pipeline.go       a connection: reads a batch, runs it concurrently, answers in order
//	waves.go, blocks.go        which commands of a batch wait for which
//	limits.go, auth.go         what a connection may hold, and may do
//	command.go                 the table of commands
//	session.go                 commands about the connection and the server
//	data.go, keys.go           commands on keys and scripts, and on whole databases
//	multi.go, exec.go, span.go transactions, and commands that span partitions
//	subscribe.go, notify.go    keyspace notifications
//
// Serve runs a goroutine for each connection and some for the server, and waits for them. Most tests are in
// package kv, where they speak the protocol to real vnodes.
package resp

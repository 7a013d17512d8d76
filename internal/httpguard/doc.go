// Package httpguard keeps HTTP clients from taking what other clients and the node need. A node has one [Guard], for its
// own port, its PublicHandler and a program's own handler.
//
//	Port      bounds the requests under way, and puts deadlines on their bodies and responses
//	Limiter   bounds the connections of a server
//	Listen    puts both on a program's server
//	Visit     holds what one request takes of its end user's share
//	Limit     names a bound in log, metrics and status
//	Conceal   moves the text of an error from the response to the log
//
// [Decompressed] undoes the Content-Encoding of a request, before the limits on its body apply. It bounds each compressed
// layer by the plain bytes that have been read.
//
// A limit alone would let clients that stall keep all others out. So where there is no room, a request that waits for its
// client gives way to a new one. One that is being worked on never does.
//
// The package starts no goroutine.
package httpguard

// Package wire defines the protocol of the node port: frames, operations, message bodies and error codes.
// It starts no goroutine, reads no clock, and does no I/O beyond reading and writing a frame.
//
// A [Frame] is a fixed [Header] and an opaque body. An [Op] names the requested operation, and a [Code]
// its outcome.
package wire

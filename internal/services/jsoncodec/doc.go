// Package jsoncodec reads and writes the values of typed services as JSON, for package typed and for the HTTP gateway.
//
// encoding/json does the work, and this package mends what it would lose. [Marshal] calls the marshalers that have
// pointer receivers. A [Shape] notices the fields of a stored value that its Go type lacks, and puts them back into
// what is stored next, unless they are retired. [Versioned] stores a version with a value, and upgrades older ones.
// Package plainjson decodes the usual texts of ordinary types, with the same result and in less time.
//
// A type is judged once, when its Shape is made. [Shape.Doubts] names what its codec cannot hold, and [Shape.Verify] reads
// a value back only if its type or its text gives a reason. [Moves] finds the copies that have left unknown fields behind.
//
// The package starts no goroutine. Its only state is what it has learnt of Go types.
package jsoncodec

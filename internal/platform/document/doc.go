// Package document reads text and JSON as people, editors and other programs save them. Unambiguous
// input is accepted; otherwise the error gives the cause and the position.
//
// A [Shape] knows how encoding/json reads a Go type. It checks and weighs JSON without decoding it. [Fields] is
// the one table of how encoding/json names the fields of a struct, and [Marshaler] and [Unmarshaler] are the one list
// of the methods that it calls.
package document

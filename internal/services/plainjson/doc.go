// Package plainjson reads back what encoding/json has written for a plain type, in one pass.
//
// Nearly all JSON that a service decodes was encoded from the same Go type: it is compact, and its members are
// in the order of the fields. [Read] accepts only such text, and gives exactly the value that json.Unmarshal would. It
// declines everything else, so encoding/json still decides every error and every unusual case.
//
// A plain type is made of booleans, numbers, strings, structs, slices, pointers, maps with string keys, time.Time and
// json.RawMessage. It has no other unmarshaler, so none of an author's code runs here. Its tags have only names and
// options that mean the same in every version of Go.
//
// The package starts no goroutine. Its only state is what it has learnt of Go types.
package plainjson

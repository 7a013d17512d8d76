// Package index has the stored forms of a typed.Index, and what package typed and a node must agree on.
//
// A key's [Ledger] lists the entries that it has asked for. When its state needs others, the difference travels as a
// [Post] to each term concerned, whose map counts them. docs/maintainers/protocols/indexes.md says why that holds.
//
// The package does no I/O.
package index

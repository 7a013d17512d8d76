// Package problem writes errors as RFC 9457 problem documents.
//
// [From] converts any error to a [Problem], keeping the code of a *wire.Error, and [Write] sends it. The
// package keeps no state.
package problem

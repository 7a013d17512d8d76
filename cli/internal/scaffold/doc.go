// Package scaffold has the command new, which writes a Go module with a service or a workflow, its test and its main.
//
// The files come from the templates in template/. A source is the Ringcore that the module depends on: a published
// version, or a checkout on this machine. The package starts no goroutine, runs no other program, uses no network,
// and never replaces a file.
package scaffold

// Package journal holds what a host must know after a restart besides records. journal.go lists its keys, which are a
// stored format. Every change is durable when its method returns.
package journal

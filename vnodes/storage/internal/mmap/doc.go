// Package mmap maps files, and memory outside the Go heap. Where the system cannot, it copies into the heap.
package mmap

// Package proxied tests workers as real processes: three nodes with TLS behind nginx, two workers in Go, and the example's
// worker in Python. The test's own binary is the nodes, the command line and the Go workers.
package proxied

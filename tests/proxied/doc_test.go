// Package proxied tests workers as real processes: three nodes with TLS behind nginx or haproxy, workers in Go, and the example's
// worker in Python. The test's own binary is the nodes, the command line and the Go workers. See foreignWorker for how to put
// another program in the place of the Python worker.
package proxied

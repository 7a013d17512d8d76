// Package caller makes a node's requests to the key/value service: commands and queries of one key, programs, and
// transactions. It chooses how to run each by the bucket's mode. The Go API, HTTP and the Redis protocol are built on it.
package caller

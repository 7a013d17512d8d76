// Package record is the stored form of a record: what memtables, the cache and the files hold under a key. It carries
// a checksum, so damage is noticed wherever it happened. The package does no I/O.
package record

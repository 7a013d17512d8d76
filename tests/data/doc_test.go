// Package data holds stories about keys, buckets, transactions and watches on simulated clusters.
package data

// Package hosttest runs several hosts on simulated machines, without the rest of a node, for the tests of package host
// and its parts. The test takes the place of the metadata and the router.
package hosttest

// Package hiddentest is a partition in memory, for the tests of maps and deferred calls.
package hiddentest

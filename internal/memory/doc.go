// Package memory knows how much memory this process may use, and keeps the work in progress within that.
//
// Go has no allocation that can fail. GOMEMLIMIT only makes the collector work harder, and beyond the real limit the kernel
// kills the process, with all partitions that it leads. So whatever callers can make large must be counted before it is
// allocated, and a request for which there is no room gets the error overload. Each kind of use has its own limit, because
// they differ in when their size is known:
//
//	use                               its size is known         limited by
//	requests and replies, as bytes    as they are read          Budget, through an Account
//	decoded arguments                 by an estimate            Admission, and Reserve
//	what a handler reads and builds   never                     how many run at once: Place
//	a copy of a large stored value    when it has been found    how many are made at once: Clone
//
// [Shares] divides the memory between requests, memtables and the record cache. The package starts no goroutine.
package memory

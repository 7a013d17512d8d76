// Package bubble runs a test in the virtual time of testing/synctest, and ends it if it hangs.
//
// A test hangs in one of two ways. Either virtual time runs on while the test waits for something that never happens,
// which its limit ends. Or virtual time stands still, which is a stall. Both end the test binary with a panic, since
// a goroutine cannot be stopped. The message has the test's timeline and the goroutines that wait.
package bubble

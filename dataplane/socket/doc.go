// Package socket reads and writes non-blocking sockets with raw system calls, bypassing Go's scheduler. An
// ordinary system call in an idle process wakes the runtime's monitor thread (sysmon), which then polls
// for a while. In a process that wakes thousands of times a second, that costs a third of the CPU.
package socket

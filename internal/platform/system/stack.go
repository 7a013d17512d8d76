package system

// GrowStack gives a new goroutine a stack of 16 KiB, while that is still empty and cheap to copy. Call it first in a
// goroutine that will need so much. Otherwise the runtime doubles the stack several times, and copies all frames each time.
func GrowStack() { reserveStack(-1) }

// reserveStack has a large frame. It touches that only if i is an index, which the compiler cannot rule out.
//
//go:noinline
func reserveStack(i int) byte {
	if i < 0 {
		return 0
	}
	var room [12 << 10]byte
	return room[i]
}

package memory

import (
	"bytes"
	"runtime"
)

// longCopy is the length from which copies take turns.
const longCopy = 256 << 10

// copying has an element for each long copy under way. Like the heap, it is the process's.
var copying = make(chan struct{}, runtime.GOMAXPROCS(0))

// Clone is bytes.Clone for a stored value, which no Budget has been asked for yet. A goroutine
// is likely to be preempted in a long copy. Without turns, hundreds of readers would each hold
// a copy before the first is refused.
func Clone(b []byte) []byte {
	if len(b) < longCopy {
		return bytes.Clone(b)
	}
	runtime.Gosched() // has an idle thread poll the network meanwhile
	copying <- struct{}{}
	defer func() { <-copying }()
	return bytes.Clone(b)
}

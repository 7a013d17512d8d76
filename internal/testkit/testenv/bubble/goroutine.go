package bubble

import (
	"regexp"
	"runtime"
	"strings"
)

// goroutine is a stack trace. It begins like "goroutine 7 [sleep (durable), synctest bubble 1]:".
type goroutine string

var bubbleName = regexp.MustCompile(`synctest bubble \d+`)

func (g goroutine) header() string {
	header, _, _ := strings.Cut(string(g), "\n")
	return header
}

func (g goroutine) frames() string {
	_, frames, _ := strings.Cut(string(g), "\n")
	return frames
}

func (g goroutine) id() string {
	id, _, _ := strings.Cut(strings.TrimPrefix(g.header(), "goroutine "), " ")
	return id
}

func (g goroutine) bubble() string   { return bubbleName.FindString(g.header()) }
func (g goroutine) sleeps() bool     { return strings.Contains(g.header(), "[sleep") }
func (g goroutine) runsBubble() bool { return strings.Contains(g.header(), "[synctest.Run") }
func (g goroutine) inTestFile() bool { return strings.Contains(g.frames(), "_test.go:") }

func allStacks() string {
	for buf := make([]byte, 4<<20); ; buf = make([]byte, 4*len(buf)) {
		if n := runtime.Stack(buf, true); n < len(buf) {
			return string(buf[:n])
		}
	}
}

// goroutinesOf picks the goroutines of one bubble from the result of allStacks.
func goroutinesOf(stacks, bubble string) []goroutine {
	var found []goroutine
	for stack := range strings.SplitSeq(stacks, "\n\n") {
		if g := goroutine(stack); g.bubble() == bubble {
			found = append(found, g)
		}
	}
	return found
}

// Name returns the name of the calling goroutine's bubble; empty if it is in none.
func Name() string {
	var header [128]byte
	n := runtime.Stack(header[:], false)
	return goroutine(header[:n]).bubble()
}

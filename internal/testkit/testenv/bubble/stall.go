package bubble

import "strings"

// A stall is a reason why virtual time stands still: it advances only while all goroutines wait for the bubble itself.
type stall struct {
	looks  int  // in a row, before it is reported
	fatal  bool // the bubble can never go on
	advice string
}

// The fatal stalls go by the states of the goroutines, so a slow machine does not cause them. A mutex of the whole
// process may be held by another test, but not for so long.
var (
	onMutex  = &stall{3, true, "a mutex is held by a goroutine that waits. Release it before the wait. Blocked on it"}
	onSocket = &stall{10, true, "a goroutine waits for a real socket or pipe. Use the simulated network, or test in real time. Waiting"}
	busy     = &stall{30, false, "a goroutine never waits. A loop needs a time.Sleep, since computing takes no virtual time. Running now"}
)

// diagnose returns the stall of a bubble whose time stands still, and the goroutines that cause it.
func diagnose(stacks, bubble string) (*stall, []goroutine) {
	found := make(map[*stall][]goroutine)
	for _, g := range goroutinesOf(stacks, bubble) {
		switch header := g.header(); {
		case strings.Contains(header, "(durable)"):
		case strings.Contains(header, "Mutex."):
			found[onMutex] = append(found[onMutex], g)
		case strings.Contains(header, "IO wait"):
			found[onSocket] = append(found[onSocket], g)
		default:
			found[busy] = append(found[busy], g)
		}
	}
	for _, why := range []*stall{busy, onSocket, onMutex} { // each may be what the next ones wait for
		if len(found[why]) > 0 {
			return why, found[why]
		}
	}
	return busy, nil
}

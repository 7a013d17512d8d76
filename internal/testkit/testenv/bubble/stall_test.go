package bubble

import (
	"net"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// The watchdog goes by the runtime's words for the states of goroutines, so this test looks at real ones. A goroutine
// waits for a mutex throughout, which counts only when nothing else could release it.
func TestWatchdogNamesTheStall(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var held sync.Mutex
	var computed atomic.Bool
	var outside sync.WaitGroup
	defer outside.Wait()
	held.Lock()
	bubble := make(chan string)
	outside.Go(func() {
		name := <-bubble
		want := func(why *stall, culprit string, states ...string) {
			stacks := allStacks()
			for slices.ContainsFunc(states, func(s string) bool { return !strings.Contains(stacks, s+", "+name) }) {
				stacks = allStacks()
			}
			if got, culprits := diagnose(stacks, name); got != why || len(culprits) != 1 || !strings.Contains(string(culprits[0]), culprit) {
				t.Errorf("got %q, want %q:\n%s", got.advice, why.advice, culprits)
			}
		}
		want(busy, t.Name(), "Mutex.Lock", "IO wait", "Run (durable)", "chan receive (durable)")
		computed.Store(true)
		want(onSocket, "Accept", "sleep (durable)")
		_ = ln.Close()
		want(onMutex, "Mutex", "select (durable)")
		held.Unlock()
	})
	synctest.Test(t, func(t *testing.T) {
		bubble <- bubbleName.FindString(string(debug.Stack()))
		go held.Lock()
		go func() {
			_, _ = ln.Accept()
			select {
			case <-t.Context().Done():
			case <-time.After(time.Second):
			}
		}()
		for !computed.Load() {
			runtime.Gosched()
		}
		time.Sleep(time.Minute)
	})
}

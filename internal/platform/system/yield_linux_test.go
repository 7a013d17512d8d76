package system

import (
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"unsafe"
)

// With all processors busy, a goroutine whose input has arrived runs within a few calls of yield. With
// runtime.Gosched it takes thousands.
func TestYieldPollsTheNetwork(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	var received atomic.Int64
	var reader sync.WaitGroup
	reader.Go(func() {
		defer r.Close()
		countBytes(t, r, &received)
	})
	defer reader.Wait()
	defer w.Close()
	for sent := range int64(20) {
		if _, err := w.WriteString("x"); err != nil {
			t.Fatal(err)
		}
		for yields := 0; received.Load() <= sent; yields++ {
			if yields == 100 {
				t.Fatalf("byte %d is not read after %d calls", sent, yields)
			}
			yield()
		}
	}
}

// countBytes reads r to its end. It keeps its processor during each read. An ordinary read gives that up if the kernel
// suspends the thread, and then the goroutine waits for the kernel, which no yield can help.
func countBytes(t *testing.T, r *os.File, count *atomic.Int64) {
	raw, err := r.SyscallConn()
	if err == nil {
		err = raw.Read(func(fd uintptr) (done bool) {
			for {
				var b byte
				n, _, errno := syscall.RawSyscall(syscall.SYS_READ, fd, uintptr(unsafe.Pointer(&b)), 1)
				if errno != 0 || n == 0 {
					return errno != syscall.EAGAIN
				}
				count.Add(1)
			}
		})
	}
	if err != nil {
		t.Error(err)
	}
}

// Goroutines that never block make each yield take 10 ms, so there must be few.
func TestYielderIsNotStarved(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	var stop atomic.Bool
	var busy sync.WaitGroup
	busy.Go(func() {
		for !stop.Load() {
			runtime.Gosched()
		}
	})
	defer busy.Wait()
	defer stop.Store(true)
	var y Yielder
	yields := 0
	for range 400 {
		before := y.bytes
		if y.After(yieldBytes); y.bytes <= before {
			yields++
		}
	}
	if yields > 200 {
		t.Errorf("%d yields in 400 steps", yields)
	}
}

// On one processor, a scrub that yields again and again must not keep a flush in its yield.
func TestYieldsAreFair(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	var done atomic.Bool
	var other sync.WaitGroup
	defer other.Wait()
	other.Go(func() {
		for range 10 {
			yield()
		}
		done.Store(true)
	})
	for yields := 0; !done.Load(); yields++ {
		if yields == 1000 {
			t.Fatal("the other goroutine is starved")
		}
		yield()
	}
}

package e2e

import (
	"fmt"
	"math/rand/v2"
	"net"
	"runtime"
	"sync/atomic"
	"syscall"
	"testing"
)

// Nodes that start again where they were need ports that nobody takes meanwhile. Those
// that the system gives out (from 32768 on, or higher) go to whoever asks next, so these
// lie below, and each is given once.
const (
	firstPort = 10000
	manyPorts = 22000
)

var portsGiven atomic.Int64

func init() { portsGiven.Store(rand.Int64N(manyPorts)) } // another run may be under way

// freePorts returns the first of n free ports in a row.
func freePorts(t testing.TB, n int) int {
	t.Helper()
	for range 1000 {
		end := int(portsGiven.Add(int64(n)) % manyPorts)
		if end >= n && allFree(firstPort+end-n, n) {
			return firstPort + end - n
		}
	}
	t.Fatal("no free ports")
	return 0
}

// freeAddr is where a node may listen: the three ports after that are free as well.
func freeAddr(t testing.TB) string {
	t.Helper()
	return fmt.Sprint("127.0.0.1:", freePorts(t, 4))
}

func allFree(first, n int) bool {
	if runtime.GOOS == "linux" { // elsewhere net.Listen may take this lock itself
		syscall.ForkLock.RLock() // a child forked now would hold the port until its exec
		defer syscall.ForkLock.RUnlock()
	}
	for port := first; port < first+n; port++ {
		ln, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
		if err != nil {
			return false
		}
		_ = ln.Close()
	}
	return true
}

package admin

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

func TestLongHeadsWaitForMemory(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		memory := semaphore.NewWeighted(longHead)
		read := func(size int) (*limitedConn, error) {
			client, server := net.Pipe()
			defer client.Close()
			go io.WriteString(client, "GET /"+strings.Repeat("k", size)+" HTTP/1.1\r\nHost: n1\r\n\r\n")
			c := &limitedConn{Conn: server, head: head{memory: memory}}
			r, err := http.ReadRequest(bufio.NewReader(c))
			if err == nil && !c.head.admit(r) {
				t.Error("a head that was read is not admitted")
			}
			return c, err
		}
		first, err := read(4 * shortHead)
		if _, short := read(shortHead / 2); err != nil || short != nil {
			t.Fatal(err, short)
		}
		began := time.Now()
		time.AfterFunc(time.Second, func() { first.Close() })
		second, err := read(4 * shortHead)
		if took := time.Since(began); err != nil || took != time.Second {
			t.Errorf("the second long head was read after %v: %v", took, err)
		}
		second.yield()
		if !memory.TryAcquire(longHead) {
			t.Error("memory stays taken")
		}
	})
}

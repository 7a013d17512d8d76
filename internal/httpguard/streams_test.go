package httpguard

import (
	"context"
	"io"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

func liveStream(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/event-stream; charset=utf-8")
	w.(http.Flusher).Flush()
	<-r.Context().Done()
}

// browser returns a client that keeps one connection of HTTP/2 for as long as it may.
func (s *site) browser() *http.Client {
	transport := &http.Transport{DialContext: s.dial, Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	return &http.Client{Transport: transport}
}

func TestStatusWarnsForAsLongAsConnectionsWait(t *testing.T) {
	testenv.Long(t)
	withSite(t, "all", oneConnection, func(_ *testing.T, s *site) {
		s.own = liveStream
		stream := s.begin(post("/own", 0))
		s.want(stream, 200, time.Second)
		waiting := s.begin(post("/", 0))
		time.Sleep(warnFor + time.Second)
		s.wantReached("connections")
		stream.Close()
		s.want(waiting, 200, time.Second)
	})
}

func TestLongPollThatClosesItsBodyEndsWithItsClient(t *testing.T) {
	withSite(t, "all", oneConnection, func(t *testing.T, s *site) {
		s.own = func(_ http.ResponseWriter, r *http.Request) {
			r.Body.Close()
			select {
			case <-r.Context().Done():
			case <-t.Context().Done():
			}
		}
		c := s.begin(post("/own", 2) + "{}")
		time.Sleep(time.Hour)
		if s.running.Load() != 1 {
			t.Error("the poll has ended before its client")
		}
		c.Close()
		s.want(s.begin(post("/", 0)), 200, time.Second)
	})
}

func TestPageWithAStreamKeepsCallingInACrowd(t *testing.T) {
	withSite(t, "all", oneConnection, func(t *testing.T, s *site) {
		s.own = liveStream
		page := s.browser()
		get := func(path string) io.Closer {
			res, err := page.Get("http://site" + path)
			if err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			return res.Body
		}
		stream := get("/own")
		waiting := s.begin(post("/", 0))
		synctest.Wait()
		for range 2 {
			giveUp := time.AfterFunc(time.Second, func() { stream.Close() })
			get("/").Close()
			if !giveUp.Stop() {
				t.Error("a call has waited for the end of the stream")
			}
		}
		stream.Close()
		s.want(waiting, 200, time.Second)
	})
}

func TestCanceledUploadsLeaveNoMemory(t *testing.T) {
	testenv.Long(t)
	heap := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	withSite(t, "all", oneConnection, func(t *testing.T, s *site) {
		s.own = func(w http.ResponseWriter, r *http.Request) {
			<-r.Context().Done()
			if r.URL.RawQuery == "deadline" { // as a call does after Authenticate
				http.NewResponseController(w).SetReadDeadline(time.Now().Add(time.Minute))
			}
		}
		const uploads, size = 20, 200 << 10
		page := s.browser()
		for _, url := range []string{"http://site/own", "http://site/own?deadline"} {
			before := heap()
			for range uploads {
				ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
				r, _ := http.NewRequestWithContext(ctx, "POST", url, strings.NewReader(strings.Repeat("x", size)))
				page.Do(r)
				cancel()
				synctest.Wait()
			}
			if kept := heap() - before; kept > uploads*size/2 {
				t.Errorf("%s: %d KiB stay in the heap", url, kept>>10)
			}
		}
	})
}

package e2e

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin/request"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// doorLoad is a number of HTTP clients that repeat one request.
type doorLoad struct {
	clients      int
	method, path string // {} in the path stands for one of eight keys
	body         string
	headers      []string
	stalls       bool // they read no reply
	eager        bool // they pause only after a failure
}

// listOf is JSON of up to size bytes: head, as many items as fit, and tail. A %d in the item is its number.
func listOf(head, item, tail string, size int) string {
	var b strings.Builder
	b.WriteString(head)
	for i := 0; b.Len()+len(item)+len(tail)+16 < size; i++ {
		if i > 0 {
			b.WriteByte(',')
		}
		b.WriteString(strings.Replace(item, "%d", fmt.Sprint(i), 1))
	}
	return b.String() + tail
}

// doorLoads are legal requests that take far more memory than they have bytes.
func doorLoads() map[string][]doorLoad {
	const shelf = "/v1/services/shelf/"
	follow := []string{"Accept", "text/event-stream"}
	items := func(size int) string { return listOf(`{"items":[`, "{}", "]}", size) }
	text := func(letter string, size int) string { return `{"text":"` + strings.Repeat(letter, size-16) + `"}` }
	return map[string][]doorLoad{
		"items": {
			{clients: 4, method: "POST", path: shelf + "count/{}", body: items(request.MaxArgs)},
			{clients: 40, method: "POST", path: shelf + "count/{}", body: items(600 << 10)},
			{clients: 8, method: "POST", path: shelf + "add/{}", body: items(600 << 10), headers: []string{"Idempotency-Key", "once"}},
			{clients: 4, method: "POST", path: shelf + "total", body: items(100 << 10)},
		},
		"texts": {
			{clients: 8, method: "POST", path: shelf + "count/{}", body: text("<", request.MaxArgs)},
			{clients: 8, method: "POST", path: shelf + "count/{}", body: listOf(`{"any":{`, `"%d":0`, "}}", 4<<20)},
		},
		"replies": {
			{clients: 300, method: "GET", path: shelf + "get/{}", stalls: true},
			{clients: 100, method: "GET", path: shelf + "get/{}"},
			{clients: 8, method: "POST", path: shelf + "fill/{}", body: "7000000"},
		},
		"subscribers": {
			{clients: 300, method: "GET", path: shelf + "get/{}", headers: follow, stalls: true},
			{clients: 100, method: "GET", path: shelf + "get/{}", headers: follow},
			{clients: 1, method: "POST", path: shelf + "fill/{}", body: "7000000"},
		},
		"subscribers' arguments": {
			{clients: 20, method: "GET", path: shelf + "count/{}", body: items(600 << 10), headers: follow},
			{clients: 1000, method: "GET", path: shelf + "count/{}?args=" + url.QueryEscape(text("x", 190<<10)), headers: follow},
		},
		"kv": {
			{clients: 8, method: "PUT", path: "/v1/kv/b/{}", body: listOf("{", `"%d":""`, "}", 2<<20), headers: []string{"X-Ringcore-Type", "hash"}},
			{clients: 50, method: "GET", path: "/v1/kv/b/{}"},
			{clients: 6, method: "POST", path: "/v1/import", body: strings.ReplaceAll(listOf("", `{"key":"%d","value":""}`, "\n", request.MaxArgs), "},", "}\n")},
		},
	}
}

// Under GOMEMLIMIT=512MiB no mix of legal calls and subscribers takes a node over 640 MiB, be it the one that is asked or
// the leader.
func TestSoakMemoryOfCalls(t *testing.T) {
	testenv.Soak(t, "memory")
	const relayed = "all, relayed" // the first node leads most partitions
	loads := doorLoads()
	loads["all"] = slices.Concat(slices.Collect(maps.Values(loads))...)
	loads[relayed] = loads["all"]
	for _, name := range slices.Sorted(maps.Keys(loads)) {
		t.Run(name, func(t *testing.T) {
			const limits = `export GOMEMLIMIT=512MiB && shift && set -- shelf "$@"`
			first := startLimited(t, limits)
			second := startLimited(t, limits, "--name", "second", "--join", first.addr)
			second.name = "second"
			settle(t, first, second)
			for key := range 8 {
				first.ok("call", "shelf", "fill", fmt.Sprint(key), "7000000")
			}
			ctx, cancel := context.WithTimeout(t.Context(), testenv.Length(t, 30*time.Second))
			defer cancel()
			asked := first
			if name == relayed {
				asked = second
			}
			statuses := runLoads(ctx, "http://"+asked.http, loads[name])
			until(t, "the node serves again", func() error { return setKeys(t, first, 1, "v") })
			peaks := []int{peakResidentMiB(t, first), peakResidentMiB(t, second)}
			t.Logf("peak resident memory: %v MiB; statuses: %v", peaks, statuses)
			if slices.Max(peaks) > 640 || statuses[http.StatusOK]+statuses[http.StatusNoContent] == 0 {
				t.Error("that is more than 640 MiB, or nothing was served")
			}
		})
	}
}

// runLoads runs the clients until ctx ends, and counts their answers by status.
func runLoads(ctx context.Context, endpoint string, loads []doorLoad) map[int]int {
	transport := &http.Transport{MaxIdleConnsPerHost: 2000}
	defer transport.CloseIdleConnections()
	var mu sync.Mutex
	statuses := map[int]int{}
	var clients sync.WaitGroup
	for _, l := range loads {
		for i := range l.clients {
			clients.Go(func() {
				for ctx.Err() == nil {
					status := l.send(ctx, transport, endpoint+strings.Replace(l.path, "{}", fmt.Sprint(i%8), 1))
					mu.Lock()
					statuses[status]++
					mu.Unlock()
					if l.eager && status == http.StatusOK {
						continue
					}
					select {
					case <-ctx.Done():
					case <-time.After(time.Second): // as Retry-After says
					}
				}
			})
		}
	}
	clients.Wait()
	return statuses
}

// send makes one request, and returns its status; 0 if there is none.
func (l *doorLoad) send(ctx context.Context, transport *http.Transport, url string) int {
	req, err := http.NewRequestWithContext(ctx, l.method, url, strings.NewReader(l.body))
	if err != nil {
		return 0
	}
	for pair := range slices.Chunk(l.headers, 2) {
		req.Header.Set(pair[0], pair[1])
	}
	res, err := transport.RoundTrip(req)
	if err != nil {
		return 0
	}
	defer res.Body.Close()
	if l.stalls && res.StatusCode == http.StatusOK {
		<-ctx.Done()
	}
	io.Copy(io.Discard, res.Body)
	return res.StatusCode
}

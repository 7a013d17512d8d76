package applications

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

func TestLateBodyIsNoRequest(t *testing.T) {
	const late = "GET /v1/services/diary HTTP/1.1\r\nHost: localhost\r\nCookie: user=ann\r\n\r\n"
	length := fmt.Sprintf("Content-Length: %d\r\n\r\n", len(late))
	var log doorLog
	cfg := log.config()
	cfg.HTTPOrigins = diaryConfig.HTTPOrigins
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		n := c.Node(0)
		for _, addr := range []string{strings.TrimPrefix(openPublicDoor(t, c, n).url, "http://"), n.Info().HTTPAddr} {
			for _, tc := range []struct {
				request, rest string
				after         time.Duration
			}{
				{"POST /nothing", length, 12 * time.Second},
				{"POST /nothing", "Expect: 100-continue\r\n" + length, 12 * time.Second},
				{"POST /nothing", "Transfer-Encoding: chunked\r\n\r\nno size\r\n", time.Second},
				{"OPTIONS /v1/services/diary/write/k", "Origin: https://app.example\r\n" + length, 12 * time.Second},
				{"POST /v1/services/diary/write/k", "Cookie: user=ann\r\n" + length, 75 * time.Second},
			} {
				conn, err := c.Dial(t.Context(), "tcp", addr)
				c.Must(err)
				answers := make(chan []byte)
				var open error
				go func() {
					conn.SetReadDeadline(time.Now().Add(tc.after + 15*time.Second))
					all, err := io.ReadAll(conn)
					open = err
					answers <- all
				}()
				io.WriteString(conn, tc.request+" HTTP/1.1\r\nHost: localhost\r\n"+tc.rest)
				time.Sleep(tc.after)
				io.WriteString(conn, late)
				if count := strings.Count(string(<-answers), "HTTP/1.1 "); count != 1 || open != nil {
					t.Errorf("%s, %s with %q: %d answers, and then %v", addr, tc.request, tc.rest, count, open)
				}
				conn.Close()
			}
		}

		log.want(t, "http limit reached", "limit=body_deadline")
		_, metrics := c.Request(n, "GET", "/metrics", "")
		_, status := c.Request(n, "GET", "/v1/cluster/status", "")
		if !strings.Contains(metrics, `ringcore_http_limit_reached_total{limit="body_deadline"} 2`) || !strings.Contains(status, "body_deadline") {
			t.Error("metrics or status do not show the limit")
		}
	}, diaryWith(diaryWrite))
}

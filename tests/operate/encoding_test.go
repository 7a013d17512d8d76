package operate

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

func compress(t *testing.T, coding, text string) string {
	t.Helper()
	var b bytes.Buffer
	var w io.WriteCloser = gzip.NewWriter(&b)
	if coding == "deflate" {
		w = zlib.NewWriter(&b)
	}
	if _, err := io.WriteString(w, text); err != nil || w.Close() != nil {
		t.Fatal("the text cannot be compressed", err)
	}
	return b.String()
}

func TestCompressedBodies(t *testing.T) {
	story(t, 1, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		want := func(route, coding, body string, status int, text string) {
			t.Helper()
			method, path, _ := strings.Cut(route, " ")
			res, got := c.Request(c.Node(0), method, path, body, "Content-Encoding", coding)
			if res.StatusCode != status || !strings.Contains(got, text) || method == http.MethodGet && got != text {
				t.Errorf("%s with %q: %d %.200q, want %d %.200q", route, coding, res.StatusCode, got, status, text)
			}
		}
		const put, get = "PUT /v1/kv/b/k", "GET /v1/kv/b/k"
		for _, coding := range []string{"gzip", "X-Gzip", "deflate"} {
			value := strings.Repeat(coding, 100_000)
			packed := compress(t, coding, value)
			want(put, coding, packed, 204, "")
			want(get, "", "", 200, value)
			want("POST /v1/services/door/echo/k", coding, compress(t, coding, `"hello"`), 200, "hello")
			want("PUT /v1/buckets/other", coding, compress(t, coding, `{"siblings":true}`), 200, `"siblings":true`)
			want("POST /v1/import", coding, compress(t, coding, `{"key":"imported","value":"`+coding+`"}`+"\n"), 200, "")
			want("GET /v1/kv/default/imported", "", "", 200, coding)

			want(put, coding, packed[:len(packed)-3], 400, "Content-Encoding")
			want(put, coding, packed+"and more", 400, "Content-Encoding")
			want(put, coding, compress(t, coding, strings.Repeat("x", codec.MaxValue+1)), 413, "too_large")
			want(get, "", "", 200, value)

			// A proxy or a middleware may have decompressed the body, and left the header.
			for _, plain := range []string{"plain text", "x", ""} {
				want(put, coding, plain, 204, "")
				want(get, "", "", 200, plain)
			}
		}
		want(put, "deflate, identity, gzip", compress(t, "gzip", compress(t, "deflate", "twice")), 204, "")
		want(get, "", "", 200, "twice")

		archive := compress(t, "gzip", "a file that is to stay compressed")
		for _, coding := range []string{"", "identity", "UTF-8", "br"} {
			want(put, coding, archive, 204, "")
			want(get, "", "", 200, archive)
		}
	}, withDoor)
}

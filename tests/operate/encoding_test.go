package operate

import (
	"bytes"
	"compress/flate"
	"compress/gzip"
	"compress/zlib"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

func compress(t *testing.T, coding, text string) string {
	t.Helper()
	var b bytes.Buffer
	var w io.WriteCloser = gzip.NewWriter(&b)
	switch coding {
	case "deflate":
		w = zlib.NewWriter(&b)
	case "raw":
		w, _ = flate.NewWriter(&b, flate.DefaultCompression)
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
		want(put, "gzip, gzip, gzip", compress(t, "gzip", compress(t, "gzip", compress(t, "gzip", "thrice"))), 400, "Content-Encoding")

		want(put, "deflate", compress(t, "raw", "without the zlib header"), 204, "")
		want(get, "", "", 200, "without the zlib header")

		archive := compress(t, "gzip", "a file that is to stay compressed")
		for _, coding := range []string{"", "identity", "UTF-8", "br"} {
			want(put, coding, archive, 204, "")
			want(get, "", "", 200, archive)
		}
	}, withDoor)
}

func TestEmptyMembersAreRefusedOnBothPorts(t *testing.T) {
	greet := typed.Query[string, string]{Service: "door", Name: "greet", Public: true}
	methods := typed.Methods{greet.By(func(_ *ringcore.Tx, text string) (string, error) { return text, nil })}
	story(t, 1, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		public := c.Node(0).PublicHandler(func(*http.Request) (string, error) { return "ann", nil })
		once := strings.Repeat(compress(t, "gzip", ""), 20_000) + compress(t, "gzip", `"hello"`)
		for coding, body := range map[string]string{"gzip": once, "gzip, gzip": compress(t, "gzip", once)} {
			for _, route := range []string{"PUT /v1/kv/b/k", "POST /v1/services/door/greet/k"} {
				method, path, _ := strings.Cut(route, " ")
				res, got := c.Request(c.Node(0), method, path, body, "Content-Encoding", coding)
				if res.StatusCode != http.StatusRequestEntityTooLarge || !strings.Contains(got, "Content-Encoding") {
					t.Errorf("%s with %q: %d %s", route, coding, res.StatusCode, got)
				}
			}
			r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/v1/services/door/greet/k", strings.NewReader(body))
			r.Header.Set("Content-Type", "application/json")
			r.Header.Set("Content-Encoding", coding)
			w := httptest.NewRecorder()
			public.ServeHTTP(w, r)
			if w.Code != http.StatusRequestEntityTooLarge || !strings.Contains(w.Body.String(), "Content-Encoding") {
				t.Errorf("an end user with %q: %d %s", coding, w.Code, w.Body)
			}
		}
	}, testcluster.Services(testcluster.Service("door", 0, methods)))
}

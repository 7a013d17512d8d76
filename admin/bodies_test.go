package admin_test

import (
	"bytes"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/internal/memory"
)

// onlyReader hides a body's length, so that it is sent in chunks.
type onlyReader struct{ io.Reader }

// Bodies that are in memory together are bounded; the one too many hears so at once, and
// there is room again when the others are answered.
func TestBodiesAreBounded(t *testing.T) {
	const length, limit = 1 << 20, 5 << 19 // room for two and a half
	read, answer := make(chan int), make(chan struct{})
	kv := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b, err := io.ReadAll(r.Body)
		if err != nil {
			problem.Write(w, r, err)
			return
		}
		read <- len(b)
		<-answer
	})
	srv := httptest.NewServer(admin.Handler(newNode(), kv, admin.Options{Budget: memory.NewBudget(limit), Logger: slog.New(slog.DiscardHandler)}))
	defer srv.Close()
	put := func(body io.Reader) (*http.Response, string) {
		req, err := http.NewRequest("PUT", srv.URL+"/v1/kv/b/k", body)
		if err != nil {
			t.Error(err)
			return nil, ""
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Error(err)
			return nil, ""
		}
		defer resp.Body.Close()
		b, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Error(err)
		}
		return resp, string(b)
	}
	value := make([]byte, length)
	done := make(chan int, 2)
	for range 2 {
		go func() {
			resp, _ := put(bytes.NewReader(value))
			done <- resp.StatusCode
		}()
		if n := <-read; n != length {
			t.Fatalf("%d bytes", n)
		}
	}
	for _, body := range []io.Reader{bytes.NewReader(value), onlyReader{bytes.NewReader(value)}} {
		resp, text := put(body)
		if resp.StatusCode != 503 || !strings.Contains(text, `"overload"`) || resp.Header.Get("Retry-After") == "" {
			t.Errorf("%d %s", resp.StatusCode, text)
		}
	}
	if resp, text := do(t, "PUT", srv.URL+"/v1/buckets/b", `{"siblings":true}`), ""; resp.status != 200 {
		t.Errorf("a small one: %d %s", resp.status, text)
	}
	close(answer)
	for range 2 {
		if status := <-done; status != 200 {
			t.Error(status)
		}
	}
	go func() { <-read; <-read }()
	for range 2 {
		if resp, text := put(onlyReader{bytes.NewReader(value)}); resp.StatusCode != 200 {
			t.Errorf("%d %s", resp.StatusCode, text)
		}
	}
}

// Long answers that callers do not read are bounded together; the one too many is a refusal, and there is room again when
// the callers have gone.
func TestLongAnswersAreBounded(t *testing.T) {
	const length = 8 << 20 // more than the kernel takes
	budget := memory.NewBudget(5 * length / 2)
	value := make([]byte, length)
	kv := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", strconv.Itoa(length))
		_, _ = w.Write(value)
	})
	srv := httptest.NewServer(admin.Handler(newNode(), kv, admin.Options{Budget: budget, Logger: slog.New(slog.DiscardHandler)}))
	defer srv.Close()
	get := func() *http.Response {
		resp, err := http.Get(srv.URL + "/v1/kv/b/k")
		if err != nil {
			t.Fatal(err)
		}
		return resp
	}
	unread := []*http.Response{get(), get()}
	refused := get()
	text, err := io.ReadAll(refused.Body)
	if err != nil || refused.StatusCode != 503 || !strings.Contains(string(text), `"overload"`) {
		t.Errorf("%d %s %v", refused.StatusCode, text, err)
	}
	_ = refused.Body.Close()
	for _, resp := range unread {
		if n, err := io.Copy(io.Discard, resp.Body); err != nil || n != length || resp.StatusCode != 200 {
			t.Errorf("%d, %d bytes, %v", resp.StatusCode, n, err)
		}
		_ = resp.Body.Close()
	}
	srv.Close()
	if budget.Taken() != 0 {
		t.Errorf("%d bytes are kept", budget.Taken())
	}
}

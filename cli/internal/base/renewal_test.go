package base

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

// tokenSeen is a transport that notes the credentials of a request, and opens no socket.
type tokenSeen struct{ header string }

func (s *tokenSeen) RoundTrip(r *http.Request) (*http.Response, error) {
	s.header = r.Header.Get("Authorization")
	return httptest.NewRecorder().Result(), nil
}

func TestRotatedTokenFileIsRead(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Error(err)
		}
	}
	bubble.Run(t, func(t *testing.T) {
		write("first")
		a := &App{Endpoint: "https://127.0.0.1:1", Timeout: time.Second, Getenv: func(string) string { return "" }, tokenFile: file}
		api, err := a.API()
		if err != nil {
			t.Fatal(err)
		}
		seen := new(tokenSeen)
		api.HTTP = &http.Client{Transport: seen}
		for _, c := range [][2]string{{"", "first"}, {"second\n", "second"}} {
			write(c[0])
			time.Sleep(2 * time.Second)
			if err := api.Get(t.Context(), "/", nil, nil); err != nil || seen.header != "Bearer "+c[1] {
				t.Errorf("the file has %q, and it sends %q: %v", c[0], seen.header, err)
			}
		}
	})
}

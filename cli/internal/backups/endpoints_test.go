package backups

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/backup/backupclient"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

// members is a transport at which they answer every request with their list. It opens no socket.
type members struct {
	mu    sync.Mutex
	hosts []string
}

func (m *members) set(hosts ...string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.hosts = hosts
}

func (m *members) RoundTrip(r *http.Request) (*http.Response, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !slices.Contains(m.hosts, r.URL.Host) {
		return nil, &net.OpError{Op: "dial", Err: errors.New("connection refused")}
	}
	var list []string
	for _, host := range m.hosts {
		list = append(list, fmt.Sprintf(`{"up":true,"http":%q}`, host))
	}
	w := httptest.NewRecorder()
	fmt.Fprintf(w, "[%s]", strings.Join(list, ","))
	return w.Result(), nil
}

func TestCommandOutlastsItsFirstNodes(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		cluster := &members{hosts: []string{"n1"}}
		api := &base.APIClient{Endpoints: []string{"http://n1"}, Timeout: time.Second, HTTP: &http.Client{Transport: cluster}}
		if err := api.KnowAll(t.Context()); err != nil {
			t.Fatal(err)
		}
		e := &endpoints{api: api}
		for _, hosts := range [][]string{{"n1"}, {"n1", "n2"}, {"n2", "n3"}, {"n3"}} {
			cluster.set(hosts...)
			if err := e.send(t.Context(), backupclient.Request{Method: http.MethodGet, Path: "/"}, nil); err != nil {
				t.Fatalf("with %v: %v", hosts, err)
			}
			time.Sleep(time.Minute)
		}
	})
}

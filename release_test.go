package ringcore_test

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/workflow"
)

func TestCheckRelease(t *testing.T) {
	t.Parallel()
	n := openEmbedded(t, ringcore.Config{})
	noError(t, review.Start(t.Context(), n, "draft7", "text"))
	var requests atomic.Int32
	mux := http.NewServeMux()
	mux.Handle("/ops/", n.AdminHandler("/ops/", asAdmin))
	mux.Handle("/closed/", n.AdminHandler("/closed/", byHeaders))
	mux.Handle("/flaky/", n.AdminHandler("/flaky/", func(r *http.Request) (string, string, error) {
		if r.Method == http.MethodPost && requests.Add(1) == 3 {
			return "", "", ringcore.ErrUnavailable
		}
		return asAdmin(r)
	}))
	mux.HandleFunc("/json/", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "{}") })
	mux.HandleFunc("/html/", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "<h1>Log in</h1>") })
	srv := httptest.NewServer(mux)
	defer srv.Close()

	same := reviews("verdict")
	mail := workflow.Workflow[int, int]{Service: "mails", Name: "mail"}
	added := workflow.Service("mails", mail.By(func(*workflow.Run, int) (int, error) { return 0, nil }))
	for _, tt := range []struct {
		path        string
		services    []ringcore.Service
		err, logged string
	}{
		{"/ops", same, "", "keys=1 unreadable=0"},
		{"/flaky/", same, "", "keys=1 unreadable=0"},
		{"/ops", []ringcore.Service{added, same[0]}, "", "does not have the service yet"},
		{"/ops", []ringcore.Service{added}, "", "that this release lacks"},
		{"/ops", reviews("renamed"), "draft7", "unreadable=1"},
		{"/ops", nil, "nothing to check", ""},
		{"/closed", same, "log in first", ""},
		{"/json", same, "describes no cluster", ""},
		{"/html", same, "check the address", ""},
		{"/nothing", same, "404", ""},
	} {
		var log strings.Builder
		cfg := ringcore.Config{Services: tt.services, Logger: slog.New(slog.NewTextHandler(&log, nil))}
		got := ""
		if err := cfg.CheckRelease(t.Context(), srv.URL+tt.path, srv.Client()); err != nil {
			got = err.Error()
		}
		if (got == "") != (tt.err == "") || !strings.Contains(got, tt.err) || !strings.Contains(log.String(), tt.logged) {
			t.Errorf("%s: error %q and log %q, want %q and %q", tt.path, got, &log, tt.err, tt.logged)
		}
	}
}

package admin_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/admin"
)

// rotatingNode is a program's own Node with one ability.
type rotatingNode struct{ admin.Node }

func (rotatingNode) RotateGossipKey(context.Context) error { return nil }

func TestProgramsNodeServesTheAbilitiesThatItHas(t *testing.T) {
	api := admin.Handler(rotatingNode{newNode()}, nil, admin.Options{Logger: slog.New(slog.DiscardHandler)})
	for path, want := range map[string]string{"/v1/cluster/rotate-gossip-key": "committed", "/v1/cluster/init": "not_supported"} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "http://localhost"+path, strings.NewReader("{}"))
		r.Header.Set("Content-Type", "application/json")
		w := httptest.NewRecorder()
		api.ServeHTTP(w, r)
		if !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s: %s, want %s", path, w.Body, want)
		}
	}
}

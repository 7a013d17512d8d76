package problem

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
)

func TestEventSourcesAreToldToReconnect(t *testing.T) {
	const events, query = "text/event-stream", "/v1/services/s/get/k"
	for _, c := range []struct {
		code                 wire.Code
		path, accept, lastID string
		status               int
	}{
		{wire.Unavailable, query, events, "", 200},
		{wire.Overload, "/v1/watch", events, "p", 200},
		{wire.NotSupported, query, events, "p", 200},
		{wire.Overload, query, events, "", 503},
		{wire.Unavailable, query, events + ", " + ContentType, "", 503},
		{wire.Unavailable, "/v1/kv/b/k", events, "p", 503},
		{wire.PositionGone, "/v1/watch", events, "p", 410},
	} {
		w, r := httptest.NewRecorder(), httptest.NewRequest("GET", c.path, nil)
		r.Header.Set("Accept", c.accept)
		r.Header.Set("Last-Event-ID", c.lastID)
		Write(w, r, wire.Errorf(c.code, "x"))
		isEvent := w.Header().Get("Content-Type") == events && strings.Contains(w.Body.String(), c.lastID+"\nevent: problem\ndata: {") ||
			strings.HasPrefix(w.Body.String(), "id: p\nretry: ")
		if w.Code != c.status || isEvent != (c.status == 200) {
			t.Errorf("%+v: %d %s", c, w.Code, w.Body)
		}
	}
}

func TestAdviceOfAnOlderLeaderIsReplaced(t *testing.T) {
	p := From(wire.Errorf(wire.BadRequest, `the idempotency key "k" was used for another command or with other arguments: nothing was done; give each request a key of its own`))
	if p.Status != 400 || p.Code != "bad_request" || p.Extra["reason"] != KeyReused || strings.Contains(p.Detail, "nothing was done") {
		t.Errorf("%+v", p)
	}
}

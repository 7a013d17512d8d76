package admin

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// At the limit the newcomer is refused, and watchers of keys leave room for operators.
func TestStreamLimit(t *testing.T) {
	all := &streamSet{limit: 8}
	var open []stream
	try := func(limit int) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		if s, ok := all.open(w, httptest.NewRequest(http.MethodGet, "/", nil), limit); ok {
			open = append(open, s)
		}
		return w
	}
	for range 7 {
		try(all.watchLimit())
	}
	if w := try(all.watchLimit()); w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), "limit of 7 event streams") {
		t.Errorf("a watcher too many: %d %s", w.Code, w.Body)
	}
	if one, two := try(all.limit), try(all.limit); one.Code != http.StatusOK || two.Code != http.StatusServiceUnavailable {
		t.Errorf("operators get %d and %d", one.Code, two.Code)
	}
	for _, s := range open {
		if s.ctx.Err() != nil {
			t.Error("a stream has ended")
		}
		s.close()
	}
	if w := try(all.watchLimit()); w.Code != http.StatusOK {
		t.Errorf("after the others have gone: %d", w.Code)
	}
}

func TestLongRequestsOfStreamsAreBounded(t *testing.T) {
	all, r := newStreamSet(), httptest.NewRequest(http.MethodGet, "/", nil)
	release, err := all.keep(r, all.requestLimit)
	_, short := all.keep(r, 100)
	_, long := all.keep(r, 2*freeRequest)
	if err != nil || short != nil || long == nil {
		t.Fatalf("the longest request: %v; then a short one: %v; a long one: %v", err, short, long)
	}
	release()
	if _, err := all.keep(r, 2*freeRequest); err != nil {
		t.Error(err)
	}
}

package admin

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestAnswerThatJSONCannotExpressIsAnError(t *testing.T) {
	w := httptest.NewRecorder()
	answer(func(*http.Request) (any, error) { return time.Unix(1<<40, 0), nil })(w, httptest.NewRequest("GET", "/", nil))
	if w.Code != http.StatusInternalServerError || !strings.Contains(w.Body.String(), "cannot be written as JSON") {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

package admin

import (
	"crypto/tls"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/auth"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

func TestEveryRouteHasAnAccessRule(t *testing.T) {
	a := &api{metrics: newMetrics(nil), log: slog.New(slog.DiscardHandler)}
	for _, r := range slices.Concat(a.routes(), kvRoutes(http.NotFoundHandler()), pprofRoutes()) {
		pattern := strings.TrimSpace(r.method + " " + r.path)
		if r.handle != nil && need(httptest.NewRequest(r.method, r.path, nil), pattern) == (auth.Need{}) {
			t.Errorf("%s has no rule: add it to need in access.go", pattern)
		}
	}
}

func TestOperatorsChangesOfRunsAreAudited(t *testing.T) {
	for method, want := range map[string]bool{
		"workflow.retry": true, "workflow%2Eskip-undo": true, "workflow.free": true, "workflow.kill": true, "workflow.cancel": true,
		"workflow.wake": true, "workflow.trigger": true, "checkout.cancel": true, "workflow.kill.only": true, "checkout.cancel.only": true,
		"workflow.retry-plan": false, "workflow.status": false, "checkout": false,
	} {
		if got := audited(httptest.NewRequest("POST", callMount+"orders/"+method+"/17", nil), callMount); got != want {
			t.Errorf("%s is audited: %v", method, got)
		}
	}
}

func TestHostCheck(t *testing.T) {
	page := http.Header{"User-Agent": {"Mozilla/5.0"}, "Accept-Language": {"en"}}
	write := http.Header{"Origin": {"http://other.example"}}
	open, listed := &api{Options: Options{Advertised: "n1.example"}}, &api{Options: Options{Hosts: []string{"DB.example"}}}
	for i, c := range []struct {
		api    *api
		host   string
		header http.Header
		ok     bool
	}{
		{open, "other.example:7402", nil, true},
		{open, "other.example:7402", page, false},
		{open, "other.example", write, false},
		{open, "n1.example:7402", page, true},
		{open, "ringcore.default.svc", page, true},
		{open, "n1", write, true},
		{open, "192.0.2.1:7402", page, true},
		{listed, "db.example.:7402", page, true},
		{listed, "other.example", nil, false},
		{&api{Options: Options{Loopback: true}}, "n1", nil, false},
		{&api{Options: Options{Loopback: true, Hosts: listed.Hosts}}, "db.example", nil, true},
	} {
		r := &http.Request{Host: c.host, Header: c.header}
		if err := c.api.checkHost(r); (err == nil) != c.ok {
			t.Errorf("case %d, %s: %v", i, c.host, err)
		}
		if r.TLS = new(tls.ConnectionState); c.api.checkHost(r) != nil {
			t.Errorf("case %d, %s: refused under TLS", i, c.host)
		}
	}
}

func TestProfilesWithoutCredentials(t *testing.T) {
	for _, c := range []struct {
		loopback bool
		header   string
		want     int
	}{{true, "Accept", 200}, {true, "X-Forwarded-For", 403}, {true, "Forwarded", 403}, {false, "Accept", 403}} {
		w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/debug/pprof/", nil)
		r.Header.Set(c.header, "x")
		(&api{Options: Options{Pprof: c.loopback}}).localOrUser(func(http.ResponseWriter, *http.Request) {})(w, r)
		if w.Code != c.want {
			t.Errorf("%+v: status %d", c, w.Code)
		}
	}
}

func TestLoginsAreBoundedAndExpire(t *testing.T) {
	testenv.Long(t)
	bubble.Run(t, func(t *testing.T) {
		bubble.SetLimit(t, 2*loginLifetime)
		var l logins
		logIn := func(token string) *http.Request {
			<-time.After(time.Second)
			r := httptest.NewRequest("GET", "/", nil)
			r.AddCookie(&http.Cookie{Name: loginCookie(r).Name, Value: l.add(new(auth.Guard).Session(auth.Credentials{Token: token}))})
			return r
		}
		other, first, second := logIn("rct_b_X"), logIn("rct_a_X"), logIn("rct_a_X")
		for range loginsPerUser - 1 {
			logIn("rct_a_X")
		}
		if l.find(first) != nil || l.find(second) == nil || l.find(other) == nil {
			t.Error("one log-in too many must end that user's oldest, and no other")
		}
		<-time.After(loginLifetime)
		if l.find(second) != nil {
			t.Error("a log-in has outlived its time")
		}
	})
}

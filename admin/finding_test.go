package admin

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/ringcore/ringcore/internal/auth"
)

func TestFindingsNameNoHiddenKey(t *testing.T) {
	s := StatusView{
		Members:  []MemberView{{Name: "n1", Up: true, Leader: true}},
		Handlers: []HandlerView{{Node: "n1", Service: "s", Key: "ann", State: "hanging"}, {Node: "n1", Service: "s", Key: "bob", State: "crashed"}},
	}
	var want []Finding
	for i, severity := range []string{Degraded, Warning} {
		h := s.Handlers[i]
		h.Key = ""
		want = append(want, Finding{Kind: "handler", Severity: severity, Subject: "n1", Text: h.About()})
	}
	s.Warn(Finding{Kind: "handler", Severity: Warning, Subject: "n1", Text: s.Handlers[1].About()})
	s.Assess()

	guard := &auth.Guard{Log: slog.New(slog.DiscardHandler), Users: func() (auth.Users, bool) { return nil, true }}
	ctx := context.WithValue(t.Context(), callerKey{}, &caller{session: guard.Session(auth.Credentials{Required: true})})
	s.hideHandlerKeys(httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil))
	s.Assess()
	if !slices.Equal(s.Findings, want) {
		t.Errorf("got %v", s.Findings)
	}
}

// statusNode has only a status.
type statusNode struct {
	Node
	status StatusView
}

func (n statusNode) Status(context.Context) (StatusView, error) { return n.status, nil }

func TestOnlyWarningsQuoteKeys(t *testing.T) {
	want := []Finding{
		{Kind: "lost", Severity: Warning, Subject: "a", Text: `key "ann" is lost`},
		{Kind: "lost", Severity: Warning, Subject: "b", Text: `key "b\"ob" is lost`},
	}
	s := StatusView{Members: []MemberView{{Name: "n1", Up: true, Leader: true}}}
	s.Warn(want...)
	a := &api{node: statusNode{status: s}}
	ctx := context.WithValue(t.Context(), callerKey{}, &caller{})
	answer, err := a.getStatus(httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil))
	if err != nil {
		t.Fatal(err)
	}
	s = answer.(StatusView)
	for _, f := range s.Findings {
		if f.Text != "key … is lost" {
			t.Errorf("a finding says %s", f.Text)
		}
	}
	if got := s.AllFindings(); !slices.Equal(got, want) {
		t.Errorf("got %v", got)
	}
}

// A failing bucket is a finding too, but not one of Warnings. A warning with the same text must not take its kind.
func TestAWarningKeepsItsKindWhateverItSays(t *testing.T) {
	s := StatusView{Members: []MemberView{{Name: "n1", Up: true, Leader: true}}, Failing: []BucketTraffic{{Service: "mail"}}}
	want := Finding{Kind: "echo", Severity: Warning, Subject: "shop", Text: s.Failing[0].Failure()}
	s.Warn(want)
	s.Assess()
	s.Assess()
	if len(s.Findings) != 2 || s.Findings[1] != want || !slices.Equal(s.Warnings, []string{want.Text}) {
		t.Errorf("got %v and %q", s.Findings, s.Warnings)
	}
}

func TestWarningsThatOthersWroteAreRead(t *testing.T) {
	lost := Finding{Kind: "lost", Severity: Warning, Subject: "a", Text: `key "ann" is lost`}
	tls := Finding{Kind: "tls", Severity: Warning, Subject: "n1", Text: "renew it"}
	other := Finding{Kind: "other", Severity: Warning, Text: "mend it"}
	decode := func(body string) (s StatusView) {
		if err := json.Unmarshal([]byte(body), &s); err != nil {
			t.Fatal(err)
		}
		return s
	}
	var edited StatusView
	edited.Warn(tls, lost)
	edited.Warnings = append(edited.Warnings[1:], other.Text)
	for name, c := range map[string]struct {
		status StatusView
		want   []Finding
	}{
		"a program": {edited, []Finding{lost, other, tls}},
		"release 6": {decode(`{"warnings":["mend it"]}`), []Finding{other, tls}},
		"release 7": {
			decode(`{"warnings":["key \"ann\" is lost"],"findings":[{"kind":"lost","severity":"warning","subject":"a","text":"key … is lost"}]}`),
			[]Finding{lost, tls},
		},
	} {
		c.status.Warn(tls)
		if got := c.status.AllFindings(); !slices.Equal(got, c.want) || !slices.Equal(c.status.Warnings, textsOf(c.want)) {
			t.Errorf("%s: got %v and %q", name, got, c.status.Warnings)
		}
	}
}

package main

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
)

var longPrompt = strings.Repeat("word ", 20)

// answerTo returns the first answer in ann's chat as the page shows it, and how often the agent has begun it.
func answerTo(t *testing.T, ann typed.Caller) (text string, begun int) {
	for e, err := range history.Follow(t.Context(), ann, "ann", "") {
		if err != nil {
			t.Log(err)
		}
		text += e.Value.Text
		switch e.Value.Kind {
		case "begin":
			text = ""
			begun++
		case "end":
			return text, begun
		}
	}
	return text, begun
}

func want(t *testing.T, err, target error) {
	t.Helper()
	if !errors.Is(err, target) {
		t.Fatalf("got %v, want %v", err, target)
	}
}

func TestAnswerOutlivesItsNode(t *testing.T) {
	ringcoretest.Simulate(t, 3, config, func(t *testing.T, c *ringcoretest.Cluster) {
		leader := c.Leader("chat", "ann")
		others := slices.DeleteFunc(c.Nodes(), func(n *ringcore.Node) bool { return n == leader })
		ann := ringcoretest.As(others[0], "ann")
		_, err := say.Do(t.Context(), ann, "ann", longPrompt)
		want(t, err, nil)
		time.Sleep(time.Second)
		c.Kill(leader)
		if text, begun := answerTo(t, ann); text != "You said: "+longPrompt || begun < 2 {
			t.Errorf("the answer is %q, and was begun %d times", text, begun)
		}
	})
}

func TestOnlyItsUserStopsAnAnswer(t *testing.T) {
	ringcoretest.Simulate(t, 1, config, func(t *testing.T, c *ringcoretest.Cluster) {
		ctx := t.Context()
		ann := ringcoretest.As(c.Node(0), "ann")
		bob := ringcoretest.As(c.Node(0), "bob")
		_, err := say.Do(ctx, ann, "ann", longPrompt)
		want(t, err, nil)
		_, err = say.Do(ctx, ann, "ann", "hello?")
		want(t, err, errBusy)

		_, err = say.Do(ctx, bob, "ann", "hello")
		want(t, err, errNotYours)
		_, err = stop.Do(ctx, bob, "ann", struct{}{})
		want(t, err, errNotYours)
		for _, err := range history.Follow(ctx, bob, "ann", "") {
			want(t, err, errNotYours)
			break
		}

		time.Sleep(time.Second)
		_, err = stop.Do(ctx, ann, "ann", struct{}{})
		want(t, err, nil)
		if text, _ := answerTo(t, ann); !strings.HasSuffix(text, "word (stopped)") || strings.Contains(text, longPrompt) {
			t.Errorf("the answer is %q", text)
		}
		time.Sleep(time.Second) // a late token would make the chat busy again
		_, err = say.Do(ctx, ann, "ann", "hello")
		want(t, err, nil)
	})
}

func TestCookieNamesItsUser(t *testing.T) {
	s := newSessions()
	for cookie, user := range map[string]string{s.signed("ann"): "ann", "ann": "", "jo" + s.signed("ann"): "", newSessions().signed("ann"): ""} {
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.Header.Set("Cookie", "session="+cookie)
		if got, err := s.user(r); got != user {
			t.Errorf("the cookie %s names %q, want %q: %v", cookie, got, user, err)
		}
	}
}

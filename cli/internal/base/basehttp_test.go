package base

import (
	"errors"
	"net"
	"testing"
)

func TestSegment(t *testing.T) {
	for s, want := range map[string]string{
		"k1": "k1", "a/b": "a%2Fb", "..": "%2E%2E", ".": "%2E", "...": "...", "50%": "50%25", "ä?#": "%C3%A4%3F%23", "a b": "a%20b",
	} {
		if got := Segment(s); got != want {
			t.Errorf("%q: %q, want %q", s, got, want)
		}
	}
}

func TestNotSentOnlyForDials(t *testing.T) {
	if !notSent(&net.OpError{Op: "dial", Err: errors.New("refused")}) || notSent(&net.OpError{Op: "read", Err: errors.New("reset")}) {
		t.Error("a dial that failed has sent nothing; a read that failed may have")
	}
}

// With an authority that the system trusts there is no --certs-dir.
func TestMembersAreReachedLikeTheEndpoint(t *testing.T) {
	api, err := (&App{Endpoint: "https://127.0.0.1:1", token: "secret", Getenv: func(string) string { return "" }}).API()
	if err != nil {
		t.Fatal(err)
	}
	if got := api.Secured("http://127.0.0.1:2"); got != "https://127.0.0.1:2" {
		t.Errorf("a member is reached at %s", got)
	}
}

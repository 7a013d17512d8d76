package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/cli/internal/base"
)

// answering starts a server that has one JSON answer for each path.
func answering(t *testing.T, answers map[string]string) string {
	t.Helper()
	return handle(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, answers[r.URL.Path])
	})
}

// TestDrainOfAnOlderNodeNamesTheMajority: an older node never warns, but the node at --endpoint can.
func TestDrainOfAnOlderNodeNamesTheMajority(t *testing.T) {
	older := answering(t, map[string]string{"/v1/node/drain": `{"draining":true,"node":"n1"}`})
	for needed, want := range map[string]string{"n1": "stopping n1 would end the majority", "n2": "may be stopped"} {
		newer := answering(t, map[string]string{
			"/v1/members":        fmt.Sprintf(`[{"name":"n1","http":%q}]`, strings.TrimPrefix(older, "http://")),
			"/v1/cluster/status": fmt.Sprintf(`{"needed":[{"node":%q,"voter":true}]}`, needed),
		})
		if got := runCLI(t.Context(), nil, "node", "drain", "n1", "--endpoint", newer); got.code != 0 || !strings.Contains(got.stdout, want) {
			t.Errorf("%s is needed: %+v, want %q", needed, got, want)
		}
	}
}

// An older node drains whatever else is down, and knows no force.
func TestDrainOfAnOlderNodeIsRefused(t *testing.T) {
	older := handle(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("force") {
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprint(w, `{"status":400,"code":"bad_request","detail":"unknown parameter"}`)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"node":"n1","members":[{"name":"n3","voter":true}],"needed":[{"node":"n1","voter":true}]}`)
	})
	for force, want := range map[string]int{"--force=false": base.ExitRefused, "--force": 0} {
		if got := runCLI(t.Context(), nil, "node", "drain", force, "--endpoint", older); got.code != want {
			t.Errorf("%s: %+v", force, got)
		}
	}
}

// TestWhatAnOlderNodeOmitsIsUnknown: an answer that is missing is not printed as "none".
func TestWhatAnOlderNodeOmitsIsUnknown(t *testing.T) {
	url := answering(t, map[string]string{
		"/v1/services": `[{"name":"kv","replicas":3}]`,
		"/v1/explain":  `{"exact":true,"copies":[{"node":"n1","error":"its version explains only kv: upgrade it"}]}`,
	})
	for command, want := range map[string]string{"service list": "unknown", "explain k": "leader     unknown"} {
		got := runCLI(t.Context(), nil, append(strings.Fields(command), "--endpoint", url)...)
		if !strings.Contains(got.stdout, want) {
			t.Errorf("%s: %+v, want %q", command, got, want)
		}
	}
}

// A script goes on after exit code 0, so a command that has left something unsafe or undone has another.
func TestWhatIsUnsafeOrUndoneFails(t *testing.T) {
	const (
		three  = `{"name":"n1","status":"valid","up":true,"voter":true},{"name":"n2","status":"valid","up":true},{"name":"n3","status":"valid","up":true}`
		status = `{"node":"n1","members":[%s],"needed":[{"node":"n1","voter":true}]}`
		pause  = "/v1/pending/s/pause"
	)
	withVoter := func(members string) map[string]string {
		return map[string]string{
			"/v1/cluster/status": fmt.Sprintf(status, members),
			"/v1/node/drain":     `{"draining":true,"node":"n1","warning":"stopping n1 would end the majority"}`,
		}
	}
	noStatus := map[string]string{"/v1/members": `[{"name":"n1"}]`, "/v1/nodes/n1/drain": `{"draining":true}`}
	for _, x := range []struct {
		command string
		answers map[string]string
		code    int
		says    string
	}{
		{"node drain", withVoter(three), base.ExitRefused, "too few voters"},
		{"node drain --force", withVoter(three), 0, "would end the majority"},
		{"node drain", withVoter(strings.Replace(three, `"n3","status":"valid"`, `"n3","status":"joining"`, 1)), 0, "would end the majority"},
		{"node drain n1", noStatus, base.ExitFailed, "it is not known"},
		{"node drain n1 --force", noStatus, 0, "it is not known"},
		{"service pause s", map[string]string{pause: `{"paused":true,"silent":["n2"]}`, "/v1/members": "[" + three + "]"}, base.ExitTimeout, "n2"},
		{"service pause s", map[string]string{pause: `{"paused":true,"silent":["n2"]}`, "/v1/members": `[{"name":"n2"}]`}, 0, "n2"},
		{"service park s --all", map[string]string{"/v1/pending/s/park": `{"calls":2,"left":3}`}, base.ExitFailed, "3 more calls match"},
		{"service drop s --all", map[string]string{"/v1/parked/s/drop": `{"calls":2,"kept":3}`}, base.ExitRefused, "3 calls were kept"},
	} {
		got := runCLI(t.Context(), nil, append(strings.Fields(x.command), "--endpoint", answering(t, x.answers))...)
		if got.code != x.code || !strings.Contains(got.stdout+got.err, x.says) {
			t.Errorf("%s: %+v, want the exit code %d and %q", x.command, got, x.code, x.says)
		}
	}
}

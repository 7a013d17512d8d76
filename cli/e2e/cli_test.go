package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/cli/internal/commands"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// operator runs the command line inside the test, against a test cluster:
//
//	simulate(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
//		rc.ok("cluster", "leave", "n3")
//		rc.at(c.Node(1)).ok("cluster", "commit", "--wait")
//	})
type operator struct {
	t        *testing.T
	c        *testcluster.Cluster
	endpoint string            // the first running node if empty
	vars     map[string]string // the environment
	stdin    string
}

// simulate is testcluster.Simulate with a command line. It marks the test as parallel.
func simulate(t *testing.T, n int, cfg node.Config, story func(t *testing.T, c *testcluster.Cluster, rc operator), opts ...testcluster.Option) {
	t.Helper()
	t.Parallel()
	testcluster.Simulate(t, n, cfg, func(t *testing.T, c *testcluster.Cluster) { story(t, c, operator{t: t, c: c}) }, opts...)
}

// at returns the command line with n as its endpoint.
func (rc operator) at(n *node.Node) operator {
	rc.endpoint = n.Info().HTTPAddr
	return rc
}

// input returns the command line with text on its standard input.
func (rc operator) input(text string) operator {
	rc.stdin = text
	return rc
}

func (rc operator) addr() string {
	if nodes := rc.c.Nodes(); rc.endpoint == "" && len(nodes) > 0 {
		return nodes[0].Info().HTTPAddr
	}
	return rc.endpoint
}

// stream runs a command until it ends or ctx does, and returns its exit code.
func (rc operator) stream(ctx context.Context, stdout, stderr io.Writer, args ...string) int {
	a := &base.App{Streams: base.Streams{In: strings.NewReader(rc.stdin), Out: stdout, Err: stderr}, Env: node.Env{Network: rc.c.Network()}}
	a.Getenv = func(name string) string {
		if name == "RINGCORE_ENDPOINT" {
			return rc.addr()
		}
		return rc.vars[name]
	}
	return commands.Run(ctx, a, args)
}

// run runs a command, and returns what it printed and its exit code.
func (rc operator) run(args ...string) (stdout, stderr string, code int) {
	var out, errOut strings.Builder
	code = rc.stream(rc.t.Context(), &out, &errOut, args...)
	rc.c.Logf("ringcore %.200s at %s: exit %d", strings.Join(args, " "), rc.addr(), code)
	return out.String(), errOut.String(), code
}

// try returns an error unless the command succeeds.
func (rc operator) try(args ...string) error {
	if stdout, stderr, code := rc.run(args...); code != base.ExitOK {
		return fmt.Errorf("ringcore %s: exit %d: %s%s", strings.Join(args, " "), code, stdout, stderr)
	}
	return nil
}

// ok runs a command that must succeed, and returns its output without the last newline.
func (rc operator) ok(args ...string) string {
	rc.t.Helper()
	return strings.TrimSuffix(rc.exits(base.ExitOK, "", args...), "\n")
}

// exits runs a command that must end with that code and say why on stderr. It returns the output.
func (rc operator) exits(want int, why string, args ...string) string {
	rc.t.Helper()
	stdout, stderr, code := rc.run(args...)
	if code != want || !strings.Contains(stderr, why) {
		rc.t.Fatalf("ringcore %s: exit %d, want %d and %q:\n%s%s", strings.Join(args, " "), code, want, why, stdout, stderr)
	}
	return stdout
}

// json runs a command with -o json, and decodes its output into v.
func (rc operator) json(v any, args ...string) {
	rc.t.Helper()
	if err := json.Unmarshal([]byte(rc.ok(append([]string{"-o", "json"}, args...)...)), v); err != nil {
		rc.t.Fatalf("ringcore %s: %v", strings.Join(args, " "), err)
	}
}

// http sends one request to the endpoint, as a script would. The status is 0 if there was no answer.
func (rc operator) http(method, path, body string) (status int, answer string) {
	req, err := http.NewRequestWithContext(rc.t.Context(), method, "http://"+rc.addr()+path, strings.NewReader(body))
	if err != nil {
		return 0, err.Error()
	}
	if method == http.MethodPost {
		req.Header.Set("Content-Type", "application/json")
	}
	res, err := (&http.Transport{DialContext: rc.c.Dial, DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return 0, err.Error()
	}
	defer res.Body.Close()
	b, err := io.ReadAll(res.Body)
	if err != nil {
		return 0, err.Error()
	}
	return res.StatusCode, string(b)
}

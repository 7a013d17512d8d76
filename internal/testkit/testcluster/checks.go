package testcluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	vnodehost "github.com/ringcore/ringcore/vnodes/host"
)

// Must ends the test if err is not nil.
func (c *Cluster) Must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// Mentions returns an error unless the printed form of v contains all the words.
func Mentions(v any, words ...string) error {
	text := fmt.Sprint(v)
	for _, word := range words {
		if !strings.Contains(text, word) {
			return fmt.Errorf("no %q in: %s", word, text)
		}
	}
	return nil
}

// WantError fails the test unless err is an error that mentions the words.
func (c *Cluster) WantError(err error, words ...string) {
	c.t.Helper()
	if err == nil || Mentions(err, words...) != nil {
		c.t.Errorf("got %v, want an error with %q", err, words)
	}
}

// AwaitError repeats call until it fails with code, and mentions the words.
func (c *Cluster) AwaitError(code wire.Code, call func() error, words ...string) {
	c.t.Helper()
	Eventually(c.t, "an error "+code.String(), func() error {
		err := call()
		if !errors.Is(err, &wire.Error{Code: code}) {
			return fmt.Errorf("got %v", err)
		}
		return Mentions(err, words...)
	})
}

// AwaitLevel waits until n's status has the level, and its reasons and advice mention the words.
func (c *Cluster) AwaitLevel(n *node.Node, level string, words ...string) {
	c.t.Helper()
	Eventually(c.t, "the status of "+n.Name(), func() error {
		s, err := n.Admin().Status(c.t.Context())
		if err == nil && s.Level != level {
			err = fmt.Errorf("%s, want %s: %q", s.Level, level, s.Reasons)
		}
		return errors.Join(err, Mentions(fmt.Sprint(s.Reasons, s.Waiting), words...))
	})
}

// AwaitApplied waits until n has caught up since its start, and its records hold all entries of its logs.
func (c *Cluster) AwaitApplied(n *node.Node) {
	c.t.Helper()
	Eventually(c.t, n.Name()+" applies all entries", func() error {
		vnodes := n.Parts().Vnodes
		recovering := vnodes.Recovering()
		groups, _ := vnodes.Groups()
		if recovering > 0 || slices.ContainsFunc(groups, func(g vnodehost.GroupStatus) bool { return g.Applied < g.Last }) {
			return fmt.Errorf("%d slots recover: %+v", recovering, groups)
		}
		return nil
	})
}

// AwaitRecords waits until the running nodes together hold so many records of a service.
func (c *Cluster) AwaitRecords(service string, want int) {
	c.t.Helper()
	Eventually(c.t, "the records of "+service, func() error {
		got := 0
		for _, n := range c.Nodes() {
			for _, size := range n.Parts().Vnodes.Sizes()[service] {
				got += int(size.Records)
			}
		}
		if got != want {
			return fmt.Errorf("%d, want %d", got, want)
		}
		return nil
	})
}

// Request sends an HTTP request to n, and returns the response with its body read. headers are name, value, ...
func (c *Cluster) Request(n *node.Node, method, path, body string, headers ...string) (*http.Response, string) {
	c.t.Helper()
	req, err := http.NewRequestWithContext(c.t.Context(), method, c.endpoint(n)+path, strings.NewReader(body))
	c.Must(err)
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	req.Close = true
	res, err := c.HTTP().Do(req)
	c.Must(err)
	reply, err := io.ReadAll(res.Body)
	c.Must(errors.Join(err, res.Body.Close()))
	return res, string(reply)
}

func (c *Cluster) endpoint(n *node.Node) string {
	if c.spec.Secure {
		return "https://" + n.Info().HTTPAddr
	}
	return "http://" + n.Info().HTTPAddr
}

// patience is how long a helper waits for what it waits for.
const patience = time.Minute

// Eventually polls ok until it returns nil. After a minute it fails the test with the last error.
func Eventually(t testing.TB, what string, ok func() error) {
	t.Helper()
	Within(t, patience, what, ok)
}

// Within is Eventually with a limit. In virtual time that is an exact bound, to within the 5 % by which polls
// lie apart.
func Within(t testing.TB, limit time.Duration, what string, ok func() error) {
	t.Helper()
	if err := TryWithin(t, limit, what, ok); err != nil {
		t.Fatal(err)
	}
}

// TryWithin is Within, and returns the last error.
func TryWithin(t testing.TB, limit time.Duration, what string, ok func() error) error {
	t.Helper()
	for began := time.Now(); ; {
		err := ok()
		waited := time.Since(began)
		if err == nil {
			return nil
		}
		if waited >= limit || t.Context().Err() != nil {
			return fmt.Errorf("%s: not yet after %v: %w", what, waited.Round(time.Millisecond), err)
		}
		time.Sleep(min(max(waited/20, 5*time.Millisecond), limit-waited))
	}
}

// Settle waits until the nodes, by default all that run, agree on members, capabilities and ring, reach each other, and
// have finished all transfers and catching up that do not need a stopped node.
func (c *Cluster) Settle(nodes ...*node.Node) {
	c.t.Helper()
	c.Must(c.TrySettle(nodes...))
}

// TrySettle is Settle, and says what has not come to rest.
func (c *Cluster) TrySettle(nodes ...*node.Node) error {
	c.t.Helper()
	if len(nodes) == 0 {
		nodes = c.Nodes()
	}
	var newest ring.Epoch // a follower may still have the settled state from before the last change
	for _, n := range nodes {
		if p := n.Parts(); p != nil {
			newest = max(newest, p.Meta.State().Epoch)
		}
	}
	for _, n := range nodes {
		err := TryWithin(c.t, c.Patience(), n.Name()+" is at rest", func() error { return atRest(c.t.Context(), n, nodes, newest) })
		if err != nil {
			return err
		}
	}
	return nil
}

// atRest says what is still going on, as n sees it.
func atRest(ctx context.Context, n *node.Node, running []*node.Node, epoch ring.Epoch) error {
	parts := n.Parts()
	if parts == nil {
		return errors.New("it belongs to no cluster")
	}
	st := parts.Meta.State()
	members, err := n.Admin().Members(ctx)
	if err != nil {
		return err
	}
	var up, voters, votersUp int
	for _, m := range members {
		if m.Voter {
			voters++
		}
		if m.Up {
			up++
		}
		if m.Voter && m.Up {
			votersUp++
		}
		if m.Status != "valid" {
			return fmt.Errorf("%s is %s", m.Name, m.Status)
		}
	}
	_, checks := n.Admin().Ready()
	for _, check := range checks {
		if check.Name == "slots" && !check.OK {
			return errors.New(check.Detail)
		}
	}
	outdated := outdatedCapabilities(st, running)
	switch {
	case up != len(running):
		return fmt.Errorf("%d of %d nodes are seen", up, len(running))
	case len(outdated) > 0 && votersUp > voters/2:
		return fmt.Errorf("it knows only the earlier capabilities of %v", outdated)
	case up < len(members):
		return nil // what needs those that are down cannot move
	case up >= 3 && voters < 3:
		return fmt.Errorf("only %d nodes are raft voters", voters)
	case st.Ring.Policy.Resizing():
		return fmt.Errorf("a service's replicas are still changing, and %v have not converted their slots", unconverted(st))
	case st.Epoch < epoch || !st.Settled():
		return fmt.Errorf("epoch %d of %d, %d transfers are under way", st.Epoch, epoch, len(st.Transfers))
	}
	return nil
}

// unconverted names the nodes for which a conversion waits.
func unconverted(st *metadata.State) (names []string) {
	for _, m := range st.Members {
		if st.Ring.Policy.Pending[m.ID] != 0 {
			names = append(names, m.Name)
		}
	}
	return names
}

// outdatedCapabilities names the nodes that have restarted with other capabilities than st lists.
func outdatedCapabilities(st *metadata.State, nodes []*node.Node) (names []string) {
	for _, n := range nodes {
		parts := n.Parts()
		if parts == nil {
			continue
		}
		known, isMember := st.Member(parts.Self.ID)
		listed := slices.Sorted(slices.Values(known.Capabilities()))
		if isMember && !slices.Equal(listed, parts.Self.Capabilities()) {
			names = append(names, n.Name())
		}
	}
	return names
}

// AwaitStatus waits until n reports a status that ok accepts, and returns it.
func (c *Cluster) AwaitStatus(n *node.Node, what string, ok func(*admin.StatusView) bool) (s admin.StatusView) {
	c.t.Helper()
	Eventually(c.t, what, func() (err error) {
		if s, err = n.Admin().Status(c.t.Context()); err == nil && !ok(&s) {
			err = fmt.Errorf("%s says %s %q: %+v", n.Name(), s.Level, s.Reasons, s)
		}
		return err
	})
	return s
}

// AwaitHealthy waits until every running node calls the cluster healthy.
func (c *Cluster) AwaitHealthy() {
	c.t.Helper()
	for _, n := range c.Nodes() {
		c.AwaitStatus(n, "healthy", func(s *admin.StatusView) bool { return s.Healthy })
	}
}

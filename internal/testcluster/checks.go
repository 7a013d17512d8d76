package testcluster

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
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

package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
)

func (s *settings) config() ringcore.Config {
	return ringcore.Config{Services: []ringcore.Service{s.service()}, WithoutKV: true, Partitions: 8}
}

// awaitChecks waits until each target has been found up after now.
func (s *settings) awaitChecks(t *testing.T, c *ringcoretest.Cluster) {
	t.Helper()
	now := time.Now()
	for _, target := range s.targets {
		ringcoretest.Eventually(t, target, func() error {
			r, err := last.Do(t.Context(), c.Node(0), target, struct{}{})
			if err == nil && (!r.Up || r.At.Before(now)) {
				err = fmt.Errorf("its last result is %+v", r)
			}
			return err
		})
	}
}

func TestEachTargetIsCheckedByOneNode(t *testing.T) {
	var checks atomic.Int64
	s := &settings{every: time.Second, check: func(context.Context, string) bool { checks.Add(1); return true }}
	for i := range 24 {
		s.targets = append(s.targets, fmt.Sprint("host", i))
	}
	ringcoretest.Simulate(t, 3, s.config(), func(t *testing.T, c *ringcoretest.Cluster) {
		c.Join()
		c.Settle()
		c.Kill(c.Node(0))
		s.awaitChecks(t, c)
		time.Sleep(3 * time.Second)
		before := checks.Load()
		time.Sleep(5 * time.Second)
		if got := checks.Load() - before; got < 4*24 || got > 6*24 {
			t.Errorf("24 targets were checked %d times in 5 s", got)
		}
	})
}

func TestOnRealNodes(t *testing.T) {
	if testing.Short() {
		t.Skip("it runs in real time")
	}
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer server.Close()
	s := &settings{every: 100 * time.Millisecond, check: checkHTTP, targets: []string{strings.TrimPrefix(server.URL, "http://")}}
	c := ringcoretest.Start(t, 3, s.config())
	s.awaitChecks(t, c)
	c.Stop(c.Leader("scraper", s.targets[0]))
	s.awaitChecks(t, c)
}

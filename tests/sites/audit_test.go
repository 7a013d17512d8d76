package sites

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// logged returns what the nodes of the site have logged since then.
func (s *site) logged(since time.Time) (entries []admin.LogEntry) {
	for _, n := range s.Nodes() {
		all, _ := n.Admin().Logs(s.t.Context(), 0)
		for _, e := range all {
			if !e.Time.Before(since) {
				entries = append(entries, e)
			}
		}
	}
	return entries
}

// A node keeps only its last entries, so a line for each round would soon push out all others.
func TestRoundsAndImportsLeaveNoLinesInTheLog(t *testing.T) {
	simulate(t, 1, small, func(t *testing.T, a *site) {
		b := a.another(1, small, testcluster.Secure)
		began := time.Now()
		pair(a, b)
		a.Must(testcluster.Mentions(fmt.Sprint(a.logged(began)), "audit: change", "POST /v1/rounds"))
		a.Must(testcluster.Mentions(fmt.Sprint(b.logged(began)), "audit: change", "POST /v1/standby/import/begin"))

		steady := time.Now()
		for time.Since(steady) < time.Minute {
			a.nudge()
		}
		b.awaitImported(a)
		for name, s := range map[string]*site{"primary": a, "standby": b} {
			if entries := s.logged(steady); len(entries) > 0 {
				t.Errorf("the %s has logged %d entries, first %v", name, len(entries), entries[0])
			}
		}
	}, testcluster.Secure)
}

// An outage is when the log is needed most.
func TestFailingRoundsAndImportsAreNotAudited(t *testing.T) {
	simulate(t, 2, small, func(t *testing.T, a *site) {
		b := a.another(2, small, testcluster.Secure)
		pair(a, b)
		outage := time.Now()
		b.Kill(b.Node(1))
		for time.Since(outage) < 20*time.Second {
			a.nudge()
		}
		a.Kill(a.Node(1))
		time.Sleep(time.Minute)
		for name, s := range map[string]*site{"primary": a, "standby": b} {
			if audits := strings.Count(fmt.Sprint(s.logged(outage)), "audit: change"); audits > 0 {
				t.Errorf("the %s has audited %d requests", name, audits)
			}
		}
	}, testcluster.Secure)
}

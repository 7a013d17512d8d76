package stories

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/certs"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// wantMonitored waits until the status warns with words. Then Nagios and Prometheus must know of it, and plain check must pass.
func (s *site) wantMonitored(flags, kind, subject, words string) {
	s.t.Helper()
	testcluster.Within(s.t, time.Minute, "the status warns", func() error {
		said, _ := s.run(s.t.Context(), s.words("cluster status"+flags)...)
		return testcluster.Mentions(said, "healthy", words)
	})
	s.ok("check"+flags, "ok: 3 of 3 members are up")
	s.exits(1, "check --format nagios"+flags, "RINGCORE WARNING: ", words)
	s.ok("cluster status -o json"+flags, fmt.Sprintf(`"kind": %q`, kind))
	_, metrics := s.Request(s.Node(0), "GET", "/metrics", "")
	s.Must(testcluster.Mentions(metrics, fmt.Sprintf(`ringcore_findings{kind=%q,severity="warning",subject=%q} 1`, kind, subject)))
}

func TestMonitorsSeeAnotherNodesCertificate(t *testing.T) {
	cfg := node.Config{Partitions: 8, Storage: "memory"}
	testcluster.Simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster) {
		s := &site{Cluster: c, t: t, endpoint: "https://" + c.Node(0).Info().HTTPAddr, cfg: cfg}
		host, _, _ := strings.Cut(c.Node(1).Info().Addr, ":")
		c.Must(certs.IssueNode(c.Authority(), c.CertsDir("n2"), []string{host}, 10*time.Minute))
		s.wantMonitored(" --certs-dir "+c.Authority(), "tls", "n2", "n2: node.crt is valid only until")
	}, testcluster.Secure)
}

func TestMonitorsSeeStuckWork(t *testing.T) {
	trip := workflow.Workflow[none, none]{Service: "trips", Name: "trip"}
	post := typed.Command[none, none]{Service: "mail", Name: "post"}
	send := typed.Task[none, none]{Service: "mail", Name: "send"}
	cfg := node.Config{Partitions: 8, Storage: "memory", Services: []ringcore.Service{
		workflow.Service("trips", trip.By(func(*workflow.Run, none) (none, error) { panic("no such country") })),
		typed.Service("mail",
			post.By(func(tx *ringcore.Tx, _ none) (none, error) { return none{}, send.Start(tx, none{}) }),
			send.By(func(context.Context, typed.Run, none) (none, error) {
				return none{}, typed.Permanent(errors.New("no such street"))
			})),
	}}
	for _, x := range []struct{ kind, service, method, words string }{
		{"parked", "mail", "post", "service mail has parked calls (1)"},
		{"runs", "trips", "trip", "runs of trip are held (1)"},
	} {
		t.Run(x.kind, func(t *testing.T) {
			testcluster.Simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster) {
				s := &site{Cluster: c, t: t, endpoint: c.Node(0).Info().HTTPAddr, cfg: cfg}
				s.ok("call " + x.service + " " + x.method + " ann")
				s.wantMonitored("", x.kind, x.service, x.words)
			})
		})
	}
}

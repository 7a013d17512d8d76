package admin

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
)

// ServiceView is one entry of the answer to GET /v1/services.
type ServiceView struct {
	Name     string   `json:"name"`
	Replicas int      `json:"replicas"`              // during a change, the new count
	Follows  bool     `json:"follows_cluster"`       // it has as many replicas as the cluster
	Waiting  []string `json:"waiting_for,omitempty"` // members that have not finished a change of its replicas or buckets, or its removal

	Nodes     []string `json:"nodes,omitempty"`      // members that run it
	Missing   []string `json:"missing_on,omitempty"` // members that do not
	Unserved  int      `json:"unserved,omitempty"`   // partitions in which no majority of its replicas is up and runs it
	Blocked   int      `json:"blocked,omitempty"`    // partitions that cannot move until it runs on all their nodes
	Removable bool     `json:"removable,omitempty"`  // no live member runs it, and all members support its removal
	Removed   bool     `json:"removed,omitempty"`    // it is listed only until all members have deleted its data
}

func (a *api) getServices(r *http.Request) (any, error) {
	list, err := a.node.Services(r.Context())
	return orEmpty(list), err
}

// waitForServices adds causes and advice for the services that some members do not run.
func (s *StatusView) waitForServices() {
	for i := range s.Services {
		svc := &s.Services[i]
		cause := Cause{Kind: "service", Severity: Degraded, About: fmt.Sprintf("service %s is not running on %s", svc.Name, strings.Join(svc.Missing, ", "))}
		if len(svc.Missing) == 1 {
			cause.Node = svc.Missing[0]
		}
		if svc.Unserved > 0 {
			cause.Severity = Unavailable
			cause.About += ": its calls fail in " + counted(svc.Unserved, "partition")
		}
		s.Causes = append(s.Causes, cause)
		for _, m := range s.Members {
			if !m.Up || !slices.Contains(svc.Missing, m.Name) {
				continue
			}
			about := "it does not run service " + svc.Name
			if svc.Blocked > 0 {
				about += "; " + counted(svc.Blocked, "partition") + " cannot move without that service"
			}
			if m.Status == "leaving" {
				about += "; its leave waits for that"
			}
			s.Waiting = append(s.Waiting, WaitView{For: m.Name, Partitions: svc.Blocked, About: about, Help: s.serviceHelp(svc, m.Name)})
		}
	}
}

func (s *StatusView) serviceHelp(svc *ServiceView, node string) string {
	const review = "review and commit: ringcore cluster plan"
	help := fmt.Sprintf("restart %s with a program that has service %s", node, svc.Name)
	switch {
	case !svc.Removable || s.majorityLost():
		return help
	case slices.Contains(s.Staged, "remove service "+svc.Name):
		return help + "; or delete the service with its data, which is staged, so " + review
	}
	return fmt.Sprintf("%s; or delete the service with its data: ringcore service remove %s; then %s", help, svc.Name, review)
}

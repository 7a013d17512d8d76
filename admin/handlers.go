package admin

import (
	"fmt"
	"net/http"
)

// HandlerView is a call of a service's code that hangs, was abandoned, has ended a node's process, or overloads its partition,
// or a Lead that fails.
type HandlerView struct {
	Node      string `json:"node"`
	Service   string `json:"service"`
	Partition int    `json:"partition"`
	Bucket    string `json:"bucket,omitempty"`
	Key       string `json:"key,omitempty"`    // its beginning; empty for a user who may not read it
	Kind      string `json:"kind"`             // command, query, coverage query, hook, timer, message, result or task
	Method    string `json:"method,omitempty"` // of a typed service; the name of a hook
	State     string `json:"state"`            // hanging, long (a task), abandoned (and still running), crashed or overloaded; of a Lead, failing or unserved (no replica can lead)
	AgeS      int64  `json:"age_s"`            // for how long it has run or overloaded; if it has crashed, how long ago

	PlacesTaken bool `json:"places_taken,omitempty"` // long tries of this task are as many as may run at once, so further ones must wait

	Partitions int `json:"partitions,omitempty"` // in how many a Lead is in that state; partition is the first
}

// About says what is the matter, and what to do.
func (h *HandlerView) About() string {
	call := "the " + h.Kind
	if h.Method != "" {
		call += fmt.Sprintf(" %q", h.Method)
	}
	call += " of service " + h.Service
	if h.Key != "" {
		call += fmt.Sprintf(" for key %q", h.Key)
	}
	call += fmt.Sprintf(" in partition %d", h.Partition)
	switch h.State {
	case "long":
		if h.PlacesTaken {
			return fmt.Sprintf("%s has been running on %s for %d s, and all places of that task are taken (its concurrency limit is reached), so no further try can start: "+
				"see ringcore service pending %s, and raise the task's AtOnce or Limit if such tries are normal", call, h.Node, h.AgeS, h.Service)
		}
		return fmt.Sprintf("%s has been running on %s for %d s: it is ended at --task-limit, or by ringcore service park. "+
			"If it is meant to take so long, give it a Timeout or a Heartbeat", call, h.Node, h.AgeS)
	case "abandoned":
		return fmt.Sprintf("%s was abandoned, and still runs on %s: it has not returned in time, and Go cannot stop a goroutine, so restart that node to end it", call, h.Node)
	case "overloaded":
		return fmt.Sprintf("%s is the busiest call of a partition that has been overloaded on %s for %d s: "+
			"call it less, move slow work into a task, or spread it over more keys", call, h.Node, h.AgeS)
	case "failing":
		return fmt.Sprintf("Lead of service %s fails on %s for %s, which other replicas must lead: %s",
			h.Service, h.Node, counted(h.Partitions, "partition"), failedLeadAdvice)
	case "unserved":
		return fmt.Sprintf("Lead of service %s fails on %s for %s, which no other replica can lead, so calls fail there: %s",
			h.Service, h.Node, counted(h.Partitions, "partition"), failedLeadAdvice)
	case "crashed":
		return fmt.Sprintf("%s has ended the process of %s: see that node's log, and ringcore service parked %s", call, h.Node, h.Service)
	}
	return fmt.Sprintf("%s hangs on %s, for %d s now", call, h.Node, h.AgeS)
}

const failedLeadAdvice = "mend the cause, which the warning lead_failed names, or roll the release back"

// handlerCauses are the handlers that hang, and the hooks Lead that fail or have yet to run on a starting node.
func (s *StatusView) handlerCauses() (causes []Cause) {
	leadFails := make(map[string]bool) // by node
	for i := range s.Handlers {
		h := &s.Handlers[i]
		switch h.State {
		case "hanging":
			causes = append(causes, Cause{"handler", Degraded, h.Node, h.About()})
		case "failing":
			causes = append(causes, Cause{"handler", Degraded, h.Node, h.About()})
			leadFails[h.Node] = true
		case "unserved":
			causes = append(causes, Cause{"handler", Unavailable, h.Node, h.About()})
			leadFails[h.Node] = true
		}
	}
	for _, c := range s.Checks {
		if c.Name == "lead" && !leadFails[c.Node] {
			about := c.Node + " has just started, and has yet to see its services' Lead work"
			causes = append(causes, Cause{"check", Degraded, c.Node, about})
		}
	}
	return causes
}

// hideHandlerKeys removes the keys that r's caller may not read. Assess must follow.
func (s *StatusView) hideHandlerKeys(r *http.Request) {
	session := callerOf(r).session
	warnings := s.warnings()
	for i := range s.Handlers {
		h := &s.Handlers[i]
		if session.May(needToRead(h.Service, h.Bucket)) {
			continue
		}
		withKey := h.About()
		h.Bucket = ""
		h.Key = ""
		for j := range warnings {
			if warnings[j].Text == withKey {
				warnings[j].Text = h.About()
			}
		}
	}
	s.setWarnings(warnings)
}

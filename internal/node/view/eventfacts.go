package view

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/platform/builtin"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// observation is a new value of a subject of the event log. Without a message, only the fact is recorded.
type observation struct {
	subject, value string
	event          admin.ClusterEvent
}

// survey compares the cluster with the facts of the event log. It does no I/O.
type survey struct {
	facts map[string]fact
	found []observation
}

// findChanges lists what log does not say yet. up lacks the members whose liveness is uncertain, and
// leader is empty if there is none.
func findChanges(log eventLog, st *metadata.State, up map[ring.NodeID]bool, leader ring.NodeID) []observation {
	s := survey{facts: log.Facts}
	if st.Epoch >= log.Epoch {
		for i := range st.Members {
			s.member(st, &st.Members[i])
		}
		s.note("replicas", strconv.Itoa(st.Wanted()), info("commit", "", "the replica count was set to %d", st.Wanted()))
		if n := len(st.Recoveries); n > 0 {
			s.note("recoveries", strconv.Itoa(n), warning("commit", "", "the cluster was recovered without its raft majority"))
		}
		s.noteChange("gossip-key", fmt.Sprintf("%.4x", sha256.Sum256(st.GossipKey)), info("commit", "", "the gossip key was rotated"))
		role := cmp.Or(string(st.Ring.Policy.Role), admin.IsPrimary)
		if st.Standby != nil && st.Standby.SupersededBy != "" {
			role = admin.IsSuperseded
		}
		s.noteChange("role", role, warning("commit", "", "the cluster's role is now %s", role))
		s.resizes(st)
		s.services(st)
		s.limits(st)
		s.moves(st)
		s.buckets(st)
		s.users(st)
	}
	if !log.begun() { // when these things happened is not known
		for i := range s.found {
			s.found[i].event.Message = ""
		}
	}
	for _, m := range st.Members {
		if isUp, known := up[m.ID]; isUp {
			s.note("live/"+string(m.ID), "", info("up", m.Name, "%s can be reached again", m.Name))
		} else if known {
			s.note("live/"+string(m.ID), "down", warning("down", m.Name, "%s cannot be reached", m.Name))
		}
	}
	if name := st.NameOf(leader); leader != "" {
		s.note("leader", string(leader), info("leader", name, "%s is the leader", name))
	} else {
		s.note("leader", "", warning("leader", "", "no leader is known"))
	}
	return s.found
}

// begun reports whether the cluster was ever compared with l.
func (l eventLog) begun() bool { return l.Facts["replicas"].Value != "" }

func info(kind, node, format string, args ...any) admin.ClusterEvent {
	return admin.ClusterEvent{Kind: kind, Severity: "info", Node: node, Message: fmt.Sprintf(format, args...)}
}

func warning(kind, node, format string, args ...any) admin.ClusterEvent {
	e := info(kind, node, format, args...)
	e.Severity = "warning"
	return e
}

// note reports e if subject has another value in the log.
func (s *survey) note(subject, value string, e admin.ClusterEvent) {
	if s.facts[subject].Value != value {
		s.found = append(s.found, observation{subject, value, e})
	}
}

// noteChange is note, but a subject's first value is no event.
func (s *survey) noteChange(subject, value string, e admin.ClusterEvent) {
	if s.facts[subject].Value == "" {
		e.Message = ""
	}
	s.note(subject, value, e)
}

func (s *survey) member(st *metadata.State, m *metadata.Member) {
	id := string(m.ID)
	name := m.Name
	status := "status/" + id
	switch {
	case m.Gone() && m.Home:
		s.note(status, "cleared", info("member", name, "the staged join of %s was cleared", name))
	case m.Gone() && m.Forced:
		s.note(status, "forced", warning("commit", name, "%s was removed by force", name))
	case m.Gone():
		s.note(status, "left", info("member", name, "%s has left", name))
	case m.Staged:
		s.note(status, "staged", info("member", name, "the join of %s was staged", name))
	case m.Status == metadata.StatusDown:
		s.note(status, "down", warning("member", name, "%s was marked as down", name))
	case !m.Stays() && m.Heir != "":
		s.note(status, "leaving", info("commit", name, "%s is being replaced by %s", name, st.NameOf(m.Heir)))
	case !m.Stays():
		s.note(status, "leaving", info("commit", name, "%s is leaving", name))
	case s.facts[status].Value == "down":
		s.note(status, "member", info("member", name, "%s is no longer marked as down", name))
	default:
		s.note(status, "member", info("commit", name, "%s joined", name))
	}
	if m.Gone() {
		return
	}
	s.noteChange("weight/"+id, strconv.Itoa(m.Weight), info("commit", name, "the weight of %s was set to %d", name, m.Weight))
	s.noteChange("zone/"+id, strconv.Quote(m.Zone), info("commit", name, "the zone of %s was set to %q", name, m.Zone))
	s.noteChange("version/"+id, strconv.Quote(m.Version), info("restart", name, "%s now runs version %s", name, cmp.Or(m.Version, "unknown")))
	s.slowness(m)
	if m.Draining {
		s.note("drain/"+id, "draining", info("drain", name, "%s is draining", name))
	} else {
		s.note("drain/"+id, "", info("drain", name, "%s is no longer draining", name))
	}
}

func (s *survey) services(st *metadata.State) {
	for _, name := range slices.Sorted(maps.Keys(st.Ring.Policy.Services)) {
		if name == builtin.Permits {
			continue
		}
		n := st.Ring.Policy.Services[name].Wanted()
		subject := fmt.Sprint("service/", name, "/", st.Removed[name]) // a new service may take a removed one's name
		s.noteChange(subject, strconv.Itoa(n), info("commit", "", "the replica count of service %s was set to %d", name, n))
	}
	for _, name := range slices.Sorted(maps.Keys(st.Removed)) {
		if name != builtin.Permits {
			s.note("removed/"+name, fmt.Sprint(st.Removed[name]), warning("commit", "", "service %s was removed", name))
		}
	}
	paused := st.Paused()
	for _, svc := range st.Services() {
		if _, is := paused[svc.Name]; is {
			s.note("paused/"+svc.Name, "paused", warning("commit", "", "the deferred calls of service %s were paused", svc.Name))
		} else {
			s.note("paused/"+svc.Name, "", info("commit", "", "the deferred calls of service %s were resumed", svc.Name))
		}
	}
}

func (s *survey) limits(st *metadata.State) {
	if st.Limits == nil {
		s.note("limits", "", info("moves", "", "the transfer limits are the defaults again"))
	} else {
		s.note("limits", digestOf(st.Limits), info("moves", "", "the transfer limits were set to %s", limitsText(st.LimitsOf(""))))
	}
	for _, m := range st.Members {
		subject := "limits/" + string(m.ID)
		if own, ok := st.NodeLimits[m.ID]; ok {
			s.note(subject, digestOf(own), info("moves", m.Name, "the transfer limits of %s were set to %s", m.Name, limitsText(st.LimitsOf(m.ID))))
		} else if !m.Gone() {
			s.note(subject, "", info("moves", m.Name, "%s has the cluster's transfer limits again", m.Name))
		}
	}
}

func limitsText(l metadata.Limits) string {
	rate := func(bytes int64) string {
		if bytes == metadata.NoLimit {
			return "unlimited"
		}
		return sizeText(bytes) + "/s"
	}
	return fmt.Sprintf("%d in, %d out, %d per pair, %s in, %s out", l.In, l.Out, l.Pair, rate(l.BytesIn), rate(l.BytesOut))
}

// moves folds the transfers since the ring last settled into one event.
func (s *survey) moves(st *metadata.State) {
	if !st.Settled() {
		return
	}
	counted, _ := strconv.ParseUint(s.facts["moves"].Value, 10, 64) // 0 at first
	var last ring.Epoch
	var done, aborted, bytes, since, until int64
	for _, e := range st.Ended {
		if uint64(e.Epoch) <= counted {
			continue
		}
		last = e.Epoch
		since = cmp.Or(min(since, e.Since), e.Since)
		until = max(until, e.Until)
		if e.Committed {
			done++
			bytes += e.Bytes
		} else {
			aborted++
		}
	}
	if last == 0 {
		return
	}
	took := max(time.Duration(until-since)*time.Millisecond, time.Second).Round(time.Second)
	e := info("moves", "", "%d transfers moved %s in %s", done, sizeText(bytes), took)
	if done == 1 {
		e.Message = strings.Replace(e.Message, "transfers", "transfer", 1)
	}
	if aborted > 0 {
		e.Message += fmt.Sprintf("; %d aborted", aborted)
	}
	s.note("moves", fmt.Sprint(uint64(last)), e)
}

func sizeText(bytes int64) string {
	text := fmt.Sprintf("%d B", bytes)
	n := float64(bytes)
	for _, unit := range "kMGTPE" {
		n /= 1000
		if n >= 1 {
			text = fmt.Sprintf("%.1f %cB", n, unit)
		}
	}
	return text
}

func (s *survey) buckets(st *metadata.State) {
	for _, name := range slices.Sorted(maps.Keys(st.Buckets)) {
		s.note("bucket/"+name, digestOf(st.Buckets[name]), info("bucket", "", "the properties of bucket %.100q were changed", name))
	}
	for subject := range s.facts {
		name, isBucket := strings.CutPrefix(subject, "bucket/")
		if _, has := st.Buckets[name]; isBucket && !has {
			s.note(subject, "", info("bucket", "", "bucket %.100q has the default properties again", name))
		}
	}
}

func (s *survey) users(st *metadata.State) {
	for _, name := range slices.Sorted(maps.Keys(st.Users)) {
		u := st.Users[name]
		subject := "user/" + name
		life := fmt.Sprint(u.Removed, " ", u.Role, " ") // changes when the name is removed or added again
		e := info("user", "", "user %s was added with the role %s", name, u.Rights().Role)
		switch {
		case !u.Exists():
			e = info("user", "", "user %s was removed", name)
		case strings.HasPrefix(s.facts[subject].Value, life):
			e = info("user", "", "user %s got a new token", name)
		}
		s.note(subject, life+digestOf(u.TokenHash), e)
	}
}

package cluster

import (
	"strings"
	"testing"

	"github.com/ringcore/ringcore/admin"
)

// TestHealthOf: what can be neither read nor changed is critical, what only lacks a copy is not.
func TestHealthOf(t *testing.T) {
	members := []admin.MemberView{{Name: "n1", Up: true, Leader: true}, {Name: "n2"}, {Name: "n0", Status: "left"}}
	for name, c := range map[string]struct {
		s    admin.StatusView
		want string
	}{
		"well":          {admin.StatusView{Members: members[:1]}, "ok"},
		"node away":     {admin.StatusView{Members: members, Live: admin.LiveView{Short: 64}}, "warning"},
		"no majority":   {admin.StatusView{Members: members, Live: admin.LiveView{Minority: []int{3}}}, "critical"},
		"no replica":    {admin.StatusView{Members: members, Live: admin.LiveView{Unreadable: []int{3}}}, "critical"},
		"nobody leads":  {admin.StatusView{Members: members[1:]}, "critical"},
		"hints and all": {admin.StatusView{Members: members[:1], Hints: []admin.HintsView{{Records: 3}, {Records: 4}}}, "ok"},
	} {
		c.s.Assess()
		h := healthOf(&c.s)
		if h.State != c.want {
			t.Errorf("%s: %s, want %s", name, h.State, c.want)
		}
		if name == "hints and all" && (h.Hints != 7 || h.Members != 1 || h.Up != 1) {
			t.Errorf("%+v", h)
		}
	}
}

// These statuses have no findings, like those of an older node.
func TestOnlyThePluginCountsAllWarnings(t *testing.T) {
	for _, c := range []struct {
		s            admin.StatusView
		state, words string
	}{
		{admin.StatusView{Warnings: []string{"a|b\nc"}}, "warning", "a/b c"},
		{admin.StatusView{Warnings: strings.Fields("a b c d e f g h i j k l")}, "warning", "j; and 2 more"},
		{admin.StatusView{Failing: []admin.BucketTraffic{{Service: "mail"}}}, "warning", "to service mail fail"},
		{admin.StatusView{Standby: &admin.StandbyView{Advice: "promote it"}}, "warning", "promote it"},
		{admin.StatusView{Outgrown: "resize it"}, "ok", ""},
	} {
		c.s.Healthy = true
		h := healthOf(&c.s)
		if h.State != "ok" {
			t.Errorf("plain check says %+v", h)
		}
		h.addWarnings()
		if line := pluginText(strings.Join(h.Reasons, "; ")); h.State != c.state || !strings.Contains(line, c.words) {
			t.Errorf("%s: %q, want %s: %q", h.State, line, c.state, c.words)
		}
	}
}

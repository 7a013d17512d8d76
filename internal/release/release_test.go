package release

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/metadata"
)

func TestReleaseOfAMember(t *testing.T) {
	for claims, want := range map[string]int{
		"":                                      0,
		"backup=1 metadata=1-2 likes=7":         1,
		"exact=1 metadata=1-4":                  2,
		"deferred=0 exact=0 metadata=1-2":       3,
		"metadata=1-7 task-control=1":           4,
		"metadata=1-6 task-control=2":           5,
		"task-control=1 workflow-journal=0":     5,
		"task-control=1 ringcore.release=6":     6,
		"task-control=3 ringcore.release=9 x=1": 9,
	} {
		if got := Of(&metadata.Member{Caps: strings.Fields(claims)}); got != want {
			t.Errorf("%q is of release %d, want %d", claims, got, want)
		}
	}
}

func TestJudge(t *testing.T) {
	for _, x := range []struct {
		to   int
		name string
		use  Use
		want string // the kinds of the obstacles, whether there are holds, and whether they are in force
	}{
		{3, "metadata", Use{InUse: 6, Offered: 6}, "[] true true"},
		{3, "metadata", Use{InUse: 6, Offered: 7}, "[] true false"},
		{2, "metadata", Use{InUse: 5, Offered: 7}, "[permanent] false false"},
		{3, "task-control", Use{Stored: 1}, "[stored] true true"},
		{4, "task-control", Use{InUse: 3, Offered: 3, Stored: 1}, "[] true true"},
		{4, "workflow-packed", Use{Unknown: "down"}, "[unknown] true true"},
	} {
		r := Judge(x.to, func(name string) Use { return map[string]Use{x.name: x.use}[name] })
		var kinds []string
		for _, o := range r.Obstacles {
			kinds = append(kinds, o.Kind)
		}
		if got := fmt.Sprint(kinds, len(r.Holds) > 0, r.Held); got != x.want || r.Possible != (kinds == nil) {
			t.Errorf("%+v: %+v", x, r)
		}
	}
}

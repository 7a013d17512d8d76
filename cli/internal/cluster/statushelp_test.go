package cluster

import (
	"regexp"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
)

func TestStatusHelpExplainsEveryColumn(t *testing.T) {
	var out strings.Builder
	a := &app{&base.App{Streams: base.Streams{Out: &out}, Getenv: func(string) string { return "" }}}
	status := admin.StatusView{Members: []admin.MemberView{{Name: "n1"}}, Leaders: []admin.LeaderView{{Node: "n1"}}, Idle: 21}
	if err := a.printStatus(&status); err != nil || !strings.Contains(out.String(), "Idle partitions: 21") {
		t.Fatalf("%v:\n%s", err, &out)
	}
	for _, header := range regexp.MustCompile(`(?m)^NAME (.*)`).FindAllStringSubmatch(out.String(), -1) {
		for column := range strings.FieldsSeq(header[1]) {
			if !strings.Contains(a.clusterStatus().Long, "\n  "+column+" ") {
				t.Errorf("the help does not explain %s", column)
			}
		}
	}
}

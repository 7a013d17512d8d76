package view

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/services/exchange"
)

func TestWorkerIsListedOnceByItsLatestPoll(t *testing.T) {
	r := remoteReport{
		Workers: []exchange.Worker{{Service: "s", Name: "a", Slots: 1, Idle: 9 * time.Second}, {Service: "s", Name: "a", Slots: 4}, {Service: "s", Name: "a", Slots: 2, Idle: time.Second}},
		Running: []exchange.Running{{Service: "s", Task: "x", Worker: "a", Tries: 1}, {Service: "s", Task: "x", Worker: "a", Tries: 2}, {Service: "s", Task: "y", Worker: "busy", Tries: 1}, {Service: "s", Task: "y", Tries: 1}},
	}
	var got []string
	for _, w := range r.workerViews(time.Now()) {
		got = append(got, fmt.Sprintf("%s %v %d/%d", w.Name, w.Tasks, w.Running, w.Slots))
	}
	if want := "[a [x] 3/4 busy [y] 1/0]"; fmt.Sprint(got) != want || r.workerCounts()["s"] != 2 {
		t.Errorf("the workers are %v, and are counted as %v; want %s", got, r.workerCounts(), want)
	}
}

func TestOneWarningForAllQueuesOfATask(t *testing.T) {
	var r remoteReport
	for i := range 1000 {
		r.Unserved = append(r.Unserved, exchange.Unserved{Service: "s", Task: "x", Queue: fmt.Sprintf("q%03d", i/2), Waiting: 1, Oldest: time.Hour})
	}
	for admitted, advice := range map[bool]string{true: "Start a worker", false: "capability task-workers"} {
		all := r.warnings(nil, admitted)
		for _, words := range []string{`2 in the queue "q000"`, "495 other queues", advice} {
			if len(all) != 1 || len(all[0].Text) > 500 || !strings.Contains(all[0].Text, words) {
				t.Errorf("want one short warning with %q: %v", words, all)
			}
		}
	}
	if all := r.warnings([]admin.PauseView{{Service: "s"}}, true); len(all) > 0 {
		t.Errorf("a paused service has the warnings %v", all)
	}
}

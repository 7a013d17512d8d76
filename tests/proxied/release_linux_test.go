package proxied

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

const compatJob = "make compat NAME=workers"

func TestWorkersOfTheLastRelease(t *testing.T) {
	s := newStory(t, release{
		programs: map[string]string{"worker": testenv.Program(t, "released-proxied", compatJob)},
		example:  testenv.Program(t, "released-example", compatJob),
	})
	s.startWorkers()
	s.deployUnderRunningTries(0)
	s.loseWorkers()
}

func TestWorkersServeTheLastRelease(t *testing.T) {
	s := newStory(t, release{programs: map[string]string{"ringcore": testenv.Program(t, "released-proxied", compatJob)}})
	nginx := s.startWorkers()
	s.deployUnderRunningTries(0)
	s.loseWorkers()

	nginx.Kill()
	s.startNginx(defaultNginx(plainUpstreamOfNginx))
	s.begin(job{Name: hangs, Queue: "a"})
	s.must(runJob.Cancel(t.Context(), s.on, hangs))
	s.until("the function hangs", func() error { return says(s.a.Log.String(), "function hangs") })
	var names []string
	for i := range 24 { // the worker polls several times with the field that these nodes refuse, and without it
		names = append(names, fmt.Sprint("beside a hung one ", i))
		s.begin(job{Name: names[i], Queue: []string{"a", ""}[i%2], Until: "."})
	}
	for _, name := range names {
		s.awaitResult(name)
	}
	s.must(s.checkStarts())
}

func says(text, words string) error {
	if !strings.Contains(text, words) {
		return fmt.Errorf("there is no %q in: %s", words, text)
	}
	return nil
}

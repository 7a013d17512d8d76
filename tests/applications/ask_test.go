package applications

import (
	"bytes"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/question"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
)

// One key of the service askers asks the oracles. A question's tag is also its oracle's key, and says what that does.

// askedAnswers are the answers that the asker has had, by tag.
type askedAnswers map[string][]typed.Answer[any]

var (
	askBegin    = typed.Command[string, struct{}]{Service: "askers", Name: "begin", Options: typed.Options{Bucket: "b"}}
	askAnswered = typed.Command[typed.Answer[any], struct{}]{Service: "askers", Name: "answered", Internal: true}
	askAnswers  = typed.Query[struct{}, askedAnswers]{Service: "askers", Name: "answers", Options: askBegin.Options}

	askOracle = typed.Command[string, any]{Service: "oracles", Name: "tell", Internal: true}
	askInGob  = typed.Command[string, any]{Service: "oracles", Name: "gob", Codec: askGob{}}
	askRuns   = typed.Query[struct{}, int]{Service: "oracles", Name: "runs"}

	errAskRefused = typed.NewError("will_not_tell", 409)
	errAskAsleep  = typed.NewError("asleep", 503)
)

type askGob struct{}

func (askGob) Marshal(v any) ([]byte, error) {
	var b bytes.Buffer
	err := gob.NewEncoder(&b).Encode(v)
	return b.Bytes(), err
}

func (askGob) Unmarshal(b []byte, v any) error { return gob.NewDecoder(bytes.NewReader(b)).Decode(v) }

// askStory is a cluster with both services.
type askStory struct {
	*testcluster.Cluster
	t     *testing.T
	ended context.Context
}

func simulateAsking(t *testing.T, nodes int, story func(s *askStory)) {
	s := new(askStory)
	testcluster.Simulate(t, nodes, s.config(), func(t *testing.T, c *testcluster.Cluster) {
		ended, end := context.WithCancel(t.Context())
		defer end()
		*s = askStory{c, t, ended}
		story(s)
	})
}

func (s *askStory) config() node.Config {
	onAnswered := func(_ *ringcore.Tx, all *askedAnswers, a typed.Answer[any]) (struct{}, error) {
		if *all == nil {
			*all = askedAnswers{}
		}
		(*all)[a.Tag] = append((*all)[a.Tag], a)
		return struct{}{}, nil
	}
	onAnswers := func(_ *ringcore.Tx, all askedAnswers, _ struct{}) (askedAnswers, error) { return all, nil }
	onRuns := func(tx *ringcore.Tx, _ struct{}) (int, error) {
		runs, _ := tx.Get(tx.Key())
		return len(runs), nil
	}
	inGob := typed.Command[string, float64]{Service: "oracles", Name: askInGob.Name, Codec: askGob{}}
	onGob := func(tx *ringcore.Tx, _ string) (float64, error) {
		tx.Put(tx.Key(), []byte{1})
		return map[string]float64{"gob": 42, "gob without JSON": math.NaN()}[string(tx.Key())], nil
	}
	return node.Config{Partitions: 8, WithoutKV: true, HandlerLimit: 8 * time.Second, Services: []ringcore.Service{
		typed.Service("askers", askBegin.By(onAskBegin), askAnswered.By(typed.Update(onAnswered)), askAnswers.By(typed.Read(onAnswers))),
		typed.Service("oracles", askOracle.By(s.onTell), inGob.By(onGob), askRuns.By(onRuns)),
	}}
}

func onAskBegin(tx *ringcore.Tx, tag string) (struct{}, error) {
	oracle := askOracle
	answered := askAnswered
	args := ""
	switch tag {
	case "gob", "gob without JSON":
		oracle = askInGob
	case "missing":
		oracle.Name = "foretell"
	case "once":
		oracle = oracle.Once("id")
	case "long question":
		args = strings.Repeat("?", 1<<20)
	case "long tag":
		tag = strings.Repeat("t", 1025)
	case "binary tag":
		tag = "\xff"
	case "foreign taker":
		answered.Service = "oracles"
	case "taker with a codec":
		answered.Codec = askGob{}
	case "no taker":
		return struct{}{}, oracle.Ask(tx, tag, args, nil, tag)
	case "unknown service":
		oracle.Service = "sibyls"
	}
	return struct{}{}, oracle.Ask(tx, tag, args, answered, tag)
}

// onTell counts its run first, so that a failure has something to undo.
func (s *askStory) onTell(tx *ringcore.Tx, _ string) (any, error) {
	runs, _ := tx.Get(tx.Key())
	tx.Put(tx.Key(), append(bytes.Clone(runs), 1))
	switch does, _, _ := strings.Cut(string(tx.Key()), ","); does {
	case "refuses":
		return nil, fmt.Errorf("%w today", errAskRefused)
	case "gives up":
		return nil, typed.Permanent(ringcore.ErrNotFound)
	case "fails":
		return nil, errAskAsleep
	case "panics":
		panic("no vision")
	case "hangs":
		<-s.ended.Done()
	case "rambles":
		return strings.Repeat("o", 1<<20), nil
	}
	return 42, nil
}

func (s *askStory) try(tag string) error {
	_, err := askBegin.Do(s.t.Context(), s.Node(0), "ann", tag)
	return err
}

func (s *askStory) ask(tags ...string) {
	s.t.Helper()
	for _, tag := range tags {
		s.Must(s.try(tag))
	}
}

func (s *askStory) answers(tag string) []typed.Answer[any] {
	s.t.Helper()
	all, err := askAnswers.Do(s.t.Context(), s.Node(0), "ann", struct{}{})
	if !errors.Is(err, ringcore.ErrNotFound) {
		s.Must(err)
	}
	return all[tag]
}

func (s *askStory) runs(tag string) int {
	s.t.Helper()
	runs, err := askRuns.Do(s.t.Context(), s.Node(0), tag, struct{}{})
	s.Must(err)
	return runs
}

// want checks that each question has one answer: an error and no effect, or with nil the reply and one effect.
func (s *askStory) want(want error, tags ...string) {
	s.t.Helper()
	for _, tag := range tags {
		got := s.answers(tag)
		if len(got) != 1 {
			s.t.Fatalf("%s: the answers are %+v", tag, got)
		}
		value, err := got[0].Result()
		runs := s.runs(tag)
		if !errors.Is(err, want) || err == nil && (value != 42.0 || runs != 1) || err != nil && runs != 0 {
			s.t.Errorf("%s: the answer is %v, %v after %d runs; want the error %v", tag, value, err, runs, want)
		}
	}
}

func (s *askStory) pauseOracles(paused bool) {
	s.t.Helper()
	_, err := s.Node(0).Admin().(admin.ServiceBrake).SetPaused(s.t.Context(), "oracles", paused)
	s.Must(err)
}

// withdraw parks or drops the question with a tag, which is pending in a service.
func (s *askStory) withdraw(service, tag string, drop bool) {
	s.t.Helper()
	which := admin.WithdrawRequest{All: true, Key: tag, Method: askOracle.Name}
	_, err := s.Node(0).Admin().(admin.ServiceBrake).Withdraw(s.t.Context(), service, which, drop)
	s.Must(err)
}

// unpark retries or drops the one parked call of a service.
func (s *askStory) unpark(service string, drop bool) {
	s.t.Helper()
	done, err := s.Node(0).Admin().(admin.ServiceOperator).Unpark(s.t.Context(), service, admin.UnparkRequest{All: true}, drop)
	if done.Calls != 1 {
		s.t.Fatalf("%d calls of %s were parked: %v", done.Calls, service, err)
	}
}

// awaitRest waits until no call is pending or parked, so that no further answer can come.
func (s *askStory) awaitRest() {
	s.t.Helper()
	testcluster.Eventually(s.t, "no call is left", func() error {
		s.AwaitIdle()
		for _, n := range s.Nodes() {
			for _, left := range n.Parts().Vnodes.Deferred() {
				if left.Timers+left.Messages+left.Parked > 0 {
					return fmt.Errorf("%+v", left)
				}
			}
		}
		return nil
	})
}

func TestQuestionHasOneAnswerWhateverItsHandlerDoes(t *testing.T) {
	simulateAsking(t, 1, func(s *askStory) {
		wantPromptAnswers := func() {
			s.want(nil, `tells, "quoted"`, "gob")
			s.want(errAskRefused, "refuses")
			s.want(ringcore.ErrNotFound, "gives up")
			s.want(ringcore.ErrTooLarge, "rambles")
			s.want(ringcore.ErrService, "gob without JSON")
		}
		s.ask(`tells, "quoted"`, "gob", "refuses", "gives up", "rambles", "gob without JSON", "once", "once", "fails", "panics", "missing")
		time.Sleep(900 * time.Millisecond) // less than the pause before a second try
		wantPromptAnswers()
		if got := s.answers("once"); len(got) != 2 || got[1].Value != 42.0 || s.runs("once") != 1 {
			s.t.Errorf("two questions with one idempotency key have run %d times, and got %+v", s.runs("once"), got)
		}
		s.ask("hangs")
		time.Sleep(15 * time.Second)
		s.want(ringcore.ErrService, "hangs")
		for _, tag := range []string{"fails", "panics", "missing"} {
			if got := s.answers(tag); got != nil {
				s.t.Errorf("%s: answered before its last try: %+v", tag, got)
			}
		}
		for try := range 12 {
			s.Machine(s.Node(0)).SetClock(time.Duration(try+1) * 2 * time.Hour)
			time.Sleep(15 * time.Second)
		}
		s.awaitRest()
		s.want(errAskAsleep, "fails")
		s.want(ringcore.ErrInternal, "panics")
		s.want(ringcore.ErrNotSupported, "missing")
		s.want(ringcore.ErrService, "hangs")
		wantPromptAnswers()
	})
}

func TestQuestionThatAnOperatorDropsIsAnswered(t *testing.T) {
	simulateAsking(t, 1, func(s *askStory) {
		s.ask("fails, dropped", "fails, parked")
		time.Sleep(500 * time.Millisecond)
		s.pauseOracles(true)
		s.ask("unsent, dropped", "unsent, parked", "unsent, retried")
		s.withdraw("oracles", "fails, dropped", true)
		s.withdraw("oracles", "fails, parked", false)
		s.unpark("oracles", true)
		s.withdraw("askers", "unsent, dropped", true)
		s.withdraw("askers", "unsent, parked", false)
		s.unpark("askers", true)
		s.withdraw("askers", "unsent, retried", false)
		s.unpark("askers", false)
		s.pauseOracles(false)
		s.awaitRest()
		s.want(ringcore.ErrRefused, "fails, dropped", "fails, parked", "unsent, dropped", "unsent, parked")
		s.want(nil, "unsent, retried")
	})
}

func TestBadQuestionIsNotAsked(t *testing.T) {
	simulateAsking(t, 1, func(s *askStory) {
		for tag, advice := range map[string]string{
			"long question": "store the data in a record", "long tag": "at most 1024 bytes", "binary tag": "UTF-8",
			"foreign taker": `pass a command of service "askers"`, "taker with a codec": "declare it without one",
			"no taker": "use Send", "unknown service": "service sibyls, which",
		} {
			s.WantError(s.try(tag), advice)
		}

		// A return address counts only in a message.
		call, err := askInGob.Call("gob", "")
		s.Must(err)
		call.Body = header.Header{Marks: header.Question, Asker: header.Asker{Service: wire.ServiceID("askers"), Key: []byte("ann")}}.Wrap(call.Body)
		if _, err := s.Node(0).Command(s.t.Context(), "oracles", call); !errors.Is(err, ringcore.ErrNotSupported) {
			s.t.Errorf("a caller's question: %v", err)
		}

		// Those that were asked before a hold are still answered.
		s.pauseOracles(true)
		s.ask("before")
		s.Restart(s.Node(0), func(spec *testcluster.Spec) { spec.Hold = map[string]int{question.Capability: 0} })
		s.WantError(s.try("held"), "capability questions")
		s.pauseOracles(false)
		s.awaitRest()
		s.want(nil, "before")
	})
}

func TestQuestionsOutlastFailoverResizeAndRestore(t *testing.T) {
	simulateAsking(t, 3, func(s *askStory) {
		wantAnswers := func(s *askStory) {
			s.awaitRest()
			s.want(nil, "a", "b", "c")
			s.want(errAskRefused, "refuses")
		}
		s.pauseOracles(true)
		s.ask("a", "b", "c", "refuses")
		dir := filepath.Join(testenv.MemoryDir(s.t), "backup")
		s.Must(s.TryBackup(s.Node(0), dir, ""))
		s.Resize(16)
		leader := s.LeaderOf("askers", "b", "ann")
		s.pauseOracles(false)
		s.Kill(leader)
		s.LeaderOf("askers", "b", "ann")
		s.Restart(leader)
		s.Settle()
		wantAnswers(s)

		restored := &askStory{Cluster: s.Site(1, s.config()), t: s.t}
		s.Must(restored.TryRestore(restored.Node(0), dir))
		wantAnswers(restored)
	})
}

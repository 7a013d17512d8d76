package disturbance

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

const (
	// operatorPatience is how long an operator repeats a step, before leaving it until the faults have ended.
	operatorPatience = 15 * time.Second
	retryPause       = 500 * time.Millisecond
	// requestTimeout is the default of the command line.
	requestTimeout = 10 * time.Second
)

var errNoNode = errors.New("no member runs")

// A step is one thing that an operator or a deploy does, through a member that runs. It may be repeated, even after it has
// taken effect.
type step struct {
	what string
	take func(at *node.Node) error
}

// scene is one row as it is played.
type scene struct {
	*Stage
	row    Row
	victim *node.Node
	worker *testcluster.Worker

	remaining []step // those that Heal must take
	refused   bool   // a step has failed, so the later ones must wait too
}

// do takes a step now. If it keeps failing, Heal takes it and all later steps of the scene, in their order.
func (s *scene) do(what string, take func(at *node.Node) error) {
	if !s.refused {
		err := s.insist(step{what, take})
		if err == nil {
			return
		}
		s.noteFailure(err)
		s.refused = true
	}
	s.atHeal(what, take)
}

// then is do for something that cannot fail.
func (s *scene) then(action func()) {
	if s.refused {
		s.atHeal("go on", func(*node.Node) error {
			action()
			return nil
		})
		return
	}
	action()
}

// atHeal leaves a step to Heal.
func (s *scene) atHeal(what string, take func(at *node.Node) error) {
	s.remaining = append(s.remaining, step{what, take})
}

// takeRemaining takes the steps that were left to Heal, until one fails.
func (s *scene) takeRemaining() error {
	for len(s.remaining) > 0 {
		if err := s.try(s.remaining[0]); err != nil {
			return err
		}
		s.remaining = s.remaining[1:]
	}
	return nil
}

// insist repeats a step for as long as an operator would.
func (st *Stage) insist(next step) error {
	for began := time.Now(); ; time.Sleep(retryPause) {
		err := st.try(next)
		if err == nil || time.Since(began) >= st.atDistance(operatorPatience) || st.t.Context().Err() != nil {
			return err
		}
	}
}

// try takes a step once, through a random member.
func (st *Stage) try(next step) error {
	err := errNoNode
	if nodes := st.Serving(); len(nodes) > 0 {
		err = next.take(testcluster.Pick(st.rand, nodes))
	}
	if err != nil {
		return fmt.Errorf("%s: %w", next.what, err)
	}
	st.c.Logf("done: %s", next.what)
	return nil
}

// send makes one request of the HTTP API; see [testcluster.Cluster.TrySend].
func (st *Stage) send(at *node.Node, method, target string, body, reply any) error {
	return st.sendWithin(requestTimeout, at, method, target, body, reply)
}

func (st *Stage) sendWithin(timeout time.Duration, at *node.Node, method, target string, body, reply any) error {
	ctx, cancel := context.WithTimeout(st.t.Context(), st.atDistance(timeout))
	defer cancel()
	return st.c.TrySend(ctx, at, method, target, body, reply)
}

// posting returns a step that is one request. body is {} if it is nil.
func (st *Stage) posting(target string, body any) func(at *node.Node) error {
	if body == nil {
		body = struct{}{}
	}
	return func(at *node.Node) error { return st.send(at, http.MethodPost, target, body, nil) }
}

// post takes a step that is one request.
func (s *scene) post(target string, body any) { s.do("POST "+target, s.posting(target, body)) }

// postAtHeal leaves such a step to Heal.
func (s *scene) postAtHeal(target string, body any) {
	s.atHeal("POST "+target, s.posting(target, body))
}

// atDistance is what a time of the guarantees becomes in the cluster's geography.
func (st *Stage) atDistance(d time.Duration) time.Duration { return d + 30*st.c.RoundTrip() }

func (st *Stage) between(low, high time.Duration) time.Duration {
	return testcluster.Between(st.rand, low, high)
}

// newName returns a name that no earlier row has used.
func (st *Stage) newName(prefix string) string {
	st.serial++
	return fmt.Sprint(prefix, "-", st.serial)
}

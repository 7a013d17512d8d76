package stories

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

var (
	review   = workflow.Workflow[int, string]{Service: "reviews", Name: "review"}
	reviewed = workflow.Signal[string]{Service: "reviews", Name: "reviewed"}
	cooling  = workflow.Change{Name: "cooling"}
)

// reviews is a release whose runs first wait for a second, if pauses says so.
func reviews(pauses func(*workflow.Run) bool, more ...workflow.Part) ringcore.Service {
	onReview := func(w *workflow.Run, _ int) (string, error) {
		if pauses(w) {
			_ = w.After(time.Second).Err()
		}
		return reviewed.Next(w).Wait()
	}
	return workflow.Service("reviews", append(more, review.By(onReview), reviewed)...)
}

func TestRunIsCheckedAndGoesOnAtTheStandby(t *testing.T) {
	simulateRelease(t, 1, []ringcore.Service{reviews(func(*workflow.Run) bool { return false })}, func(t *testing.T, a *site) {
		a.Must(review.Start(t.Context(), a.Node(0), "draft7", 1))
		careless := reviews(func(*workflow.Run) bool { return true })
		a.binary(careless).exits(base.ExitFailed, "service check reviews", "draft7", "would be held", "step 1 (signal reviewed)", "workflow.Change")
		gated := reviews(func(w *workflow.Run) bool { return w.Has(cooling) }, cooling)
		a.binary(gated).ok("service check reviews", "unreadable: 0")

		stopArchiver := a.start("backup URL --follow")
		standby := a.another()
		stopImporter := standby.start("standby follow URL")
		archived()
		standby.ok("standby wait")
		stopArchiver()
		stopImporter()
		standby.ok("standby promote --stopped --accept-loss")
		standby.Must(reviewed.Send(t.Context(), standby.Node(0), "draft7", "ann"))
		if got, err := review.Result(t.Context(), standby.Node(0), "draft7"); got != "ann" {
			t.Errorf("the run has ended with %q, %v", got, err)
		}
	})
}

func TestCheckNamesTheBranchThatHasChanged(t *testing.T) {
	release := func(quote any) ringcore.Service {
		return reviews(func(w *workflow.Run) bool {
			workflow.Go(w, "pricing", func() (any, error) {
				if quote == nil {
					return nil, w.After(time.Hour).Err()
				}
				return workflow.Local(w, "quote", func() (any, error) { return quote, nil })
			})
			return false
		})
	}
	simulateRelease(t, 1, []ringcore.Service{release(nil)}, func(t *testing.T, a *site) {
		a.Must(review.Start(t.Context(), a.Node(0), "draft7", 1))
		a.ok("service check reviews", "unreadable: 0")
		a.binary(release(5)).exits(base.ExitFailed, "service check reviews", "draft7", "would be held", `in the branch "pricing"`)
	})
}

// quotes is a release whose runs read a Q, and then wait.
func quotes[Q any](quote Q) ringcore.Service {
	return reviews(func(w *workflow.Run) bool {
		_, _ = workflow.Local(w, "quote", func() (Q, error) { return quote, nil })
		return false
	})
}

func TestCheckNamesFieldsOfAnOutcomeThatAreNotRead(t *testing.T) {
	simulateRelease(t, 1, []ringcore.Service{quotes(struct{ Price, Tax int }{500, 5})}, func(t *testing.T, a *site) {
		a.Must(review.Start(t.Context(), a.Node(0), "draft7", 1))
		a.binary(quotes(struct{ Cents, Tax int }{})).exits(base.ExitFailed, "service check reviews", "draft7", "would be held", "Price")
		a.binary(quotes(struct{ Price int }{})).ok("service check reviews", "does not read Tax")
	})
}

// offers is a release that stores a Q in places which a replay does not read.
func offers[Q any](quote Q) ringcore.Service {
	ask := typed.Command[none, Q]{Service: "offers", Name: "ask"}
	onOffer := func(w *workflow.Run, _ none) (Q, error) {
		if w.Key() == "ended" {
			return quote, nil
		}
		answer := workflow.Call(w, ask, "seller", none{})
		_ = w.After(time.Hour).Err()
		return answer.Wait()
	}
	return workflow.Service("offers",
		workflow.Workflow[none, Q]{Service: "offers", Name: "offer"}.By(onOffer),
		workflow.Signal[Q]{Service: "offers", Name: "bid"},
		workflow.Signal[Q]{Service: "offers", Name: "early"},
		ask.By(func(*ringcore.Tx, none) (Q, error) { return quote, nil }))
}

func TestCheckReadsValuesThatNoReplayReaches(t *testing.T) {
	type quote struct{ Price, Tax int }
	simulateRelease(t, 1, []ringcore.Service{offers(quote{500, 5})}, func(_ *testing.T, a *site) {
		a.ok("call offers offer open")
		do(a, workflow.Signal[quote]{Service: "offers", Name: "bid"}.Command(), "open", quote{400, 4})
		do(a, workflow.Signal[quote]{Service: "offers", Name: "early"}.Command(), "unstarted", quote{400, 4})
		time.Sleep(time.Second)
		retyped := offers(struct{ Price, Tax string }{})
		a.binary(retyped).ok("service check offers", "held if it reads step 1", `held if it reads the signal "bid"`, `held if it reads the signal "early"`)
		a.binary(offers(struct{ Price int }{})).ok("service check offers", `does not read Tax, which is stored in the signal`)

		a.ok("call offers offer ended")
		a.ok("service check offers", "unreadable: 0")
		a.binary(offers(struct{ Cents, Tax int }{})).exits(base.ExitFailed, "service check offers", "ended", "cannot read its result", "Price")
	})
}

func TestVersionedValuesOfARunAreDoubted(t *testing.T) {
	const doubt = "does not upgrade the stories.cents in "
	simulateRelease(t, 1, []ringcore.Service{offers([]euros{{5}})}, func(_ *testing.T, a *site) {
		a.ok("call offers offer open")
		do(a, workflow.Signal[[]euros]{Service: "offers", Name: "early"}.Command(), "unstarted", []euros{{4}})
		time.Sleep(time.Second)
		a.binary(offers([]cents{})).ok("service check offers", doubt+"step 1", doubt+`the signal "early"`)

		a.ok("call offers workflow.kill open") // a type is named once for each workflow
		a.ok("call offers offer ended")
		a.binary(offers([]cents{})).ok("service check offers", doubt+"its result")
	})
}

// plans is a release whose runs take a P, and wait for a signal.
func plans[P any]() ringcore.Service {
	onPlan := func(w *workflow.Run, _ P) (string, error) { return reviewed.Next(w).Wait() }
	return workflow.Service("reviews", workflow.Workflow[P, string]{Service: "reviews", Name: "plan"}.By(onPlan), reviewed)
}

func TestVersionedArgumentsOfARunAreDoubted(t *testing.T) {
	const doubt = "does not upgrade the stories.cents in the run's arguments"
	simulateRelease(t, 1, []ringcore.Service{plans[euros]()}, func(_ *testing.T, a *site) {
		do(a, typed.Command[euros, none]{Service: "reviews", Name: "plan"}, "ann", euros{5})
		a.binary(plans[cents]()).ok("service check reviews", doubt)
		a.deploy(plans[cents](), a.Node(0))
		do(a, reviewed.Command(), "ann", "bob")
		a.Must(testcluster.Mentions(a.Warnings(), doubt))
	})
}

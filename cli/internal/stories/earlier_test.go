package stories

import (
	"context"
	"encoding/json"
	"errors"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

var proofread = typed.Task[int, none]{Service: "reviews", Name: "proofread", Retry: typed.Retry{Tries: 1}}

// onReviewV1 runs out of tries if it is given no pages.
func onReviewV1(w *workflow.Run, pages int) (string, error) {
	if err := workflow.Do(w, proofread, pages).Err(); err != nil {
		return "", err
	}
	return reviewed.Next(w).Wait()
}

func onReviewV2(w *workflow.Run, pages int) (string, error) {
	w.Now()
	return onReviewV1(w, pages)
}

func reviewsOf(functions ...workflow.Part) ringcore.Service {
	onProofread := func(_ context.Context, _ typed.Run, pages int) (none, error) {
		if pages == 0 {
			return none{}, errors.New("the proofreader is down")
		}
		return none{}, nil
	}
	return workflow.Service("reviews", append(functions, reviewed, proofread.By(onProofread))...)
}

func TestCheckCountsTheRunsOnEachFunction(t *testing.T) {
	simulateRelease(t, 1, []ringcore.Service{reviewsOf(review.By(onReviewV1))}, func(t *testing.T, a *site) {
		for key, pages := range map[string]int{"old1": 1, "old2": 1, "failed": 0} {
			a.Must(review.Start(t.Context(), a.Node(0), key, pages))
		}
		time.Sleep(time.Second)
		careless := reviewsOf(review.By(onReviewV2))
		a.deploy(careless, a.Node(0))
		a.Must(review.Start(t.Context(), a.Node(0), "new", 1))

		said := a.binary(careless).exits(base.ExitFailed, "service check reviews",
			"unreadable: 0, runs that would be held: 2", "would hold runs of service reviews", "workflow.Change", "Formerly", "Earlier")
		if strings.Contains(said, "cannot read") || strings.Contains(said, "FUNCTION") {
			t.Errorf("the check says:\n%s", said)
		}
		a.binary(careless).exits(base.ExitFailed, "service check reviews --output json", `"unreadable": 2`, `"misfits": 2`, `"key": "old1"`)

		mended := a.binary(reviewsOf(review.By(onReviewV2), review.Earlier(onReviewV1)))
		wantCounts := func(current, earlier string) {
			t.Helper()
			table := regexp.MustCompile(`review +current +` + current + ` *\nreview +Earlier 1 \(stories.onReviewV1\) +` + earlier)
			if said := mended.ok("service check reviews", "runs that would be held: 0"); !table.MatchString(said) {
				t.Errorf("want %s in:\n%s", table, said)
			}
		}
		wantCounts("1 +0", "2 +1")
		for _, key := range []string{"old1", "old2"} {
			a.Must(review.Kill(t.Context(), a.Node(0), key))
		}
		a.Must(review.Free(t.Context(), a.Node(0), "failed"))
		wantCounts("1 +0", "0 +0")
	})
}

func TestCheckTakesSeveralServicesOrAll(t *testing.T) {
	good := reviewsOf(review.By(onReviewV1))
	simulateRelease(t, 1, []ringcore.Service{good, till[euros]()}, func(t *testing.T, a *site) {
		a.Must(review.Start(t.Context(), a.Node(0), "draft7", 1))
		a.ok("service check", "service reviews\n", "service till\n")
		var reports []struct{ Service string }
		a.Must(json.Unmarshal([]byte(a.ok("service check till reviews --output json")), &reports))
		if len(reports) != 2 || reports[0].Service != "till" {
			t.Errorf("the reports are %+v", reports)
		}
		a.binary(reviewsOf(review.By(onReviewV2)), till[euros]()).exits(base.ExitFailed, "service check", "draft7", "service till\n")
		a.binary(good, offers(0)).ok("service check", "not checked: till", "not checked: offers")
		a.binary(offers(0)).exits(base.ExitUsage, "service check", "none of the cluster's typed services")
		a.exits(base.ExitUsage, "service check reviews nothing", `no typed service "nothing"`)
	})
}

func TestPausedServiceIsSampledOnceItIsResumed(t *testing.T) {
	simulateRelease(t, 1, []ringcore.Service{reviewsOf(review.By(onReviewV1))}, func(t *testing.T, a *site) {
		var calls atomic.Int32
		counted := func(w *workflow.Run, pages int) (string, error) {
			calls.Add(1)
			return onReviewV2(w, pages)
		}
		a.Must(review.Start(t.Context(), a.Node(0), "draft7", 1))
		time.Sleep(time.Second)
		a.ok("service pause reviews")
		a.deploy(reviewsOf(review.By(counted)), a.Node(0))
		time.Sleep(time.Minute)
		if calls.Load() > 0 {
			t.Error("the function of a paused service was called")
		}
		a.ok("service resume reviews")
		time.Sleep(20 * time.Second)
		if said, _ := a.run(t.Context(), "cluster", "status"); !strings.Contains(said, "would be held") {
			t.Errorf("status says:\n%s", said)
		}
	})
}

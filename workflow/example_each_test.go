package workflow_test

import (
	"context"
	"fmt"
	"strings"

	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// A newsletter goes to each address, at a pace that the mail server accepts. One bad address stops no other.
func ExampleEach() {
	newsletter := workflow.Workflow[[]string, []string]{Service: "mail", Name: "newsletter", StopOnCancel: true}
	send := typed.Task[string, string]{Service: "mail", Name: "send", Retry: typed.Retry{For: typed.Forever}}
	errBadAddress := typed.NewError("bad_address", 422)
	onNewsletter := func(w *workflow.Run, addresses []string) (failed []string, _ error) {
		outcomes, err := workflow.Each(w, send, addresses, workflow.Pace{AtOnce: 20, PerSecond: 100})
		for i, outcome := range outcomes {
			if outcome.Err != nil {
				failed = append(failed, addresses[i])
			}
		}
		return failed, err
	}
	deliver := func(_ context.Context, _ typed.Run, address string) (string, error) {
		if !strings.Contains(address, "@") {
			return "", errBadAddress
		}
		return "sent", nil
	}
	node, stop := startNode(workflow.Service("mail", newsletter.By(onNewsletter), send.By(deliver)))
	defer stop()
	ctx := context.Background()

	exitOn(newsletter.Start(ctx, node, "january", []string{"ann@example.com", "bob", "eve@example.com"}))
	fmt.Println(newsletter.Result(ctx, node, "january"))
	// Output: [bob] <nil>
}

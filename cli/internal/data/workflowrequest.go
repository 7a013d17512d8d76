package data

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/admin/request"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/services/runcalls"
)

func (a *app) workflowRequest() *cobra.Command {
	call := &methodCall{app: a}
	cmd := &cobra.Command{
		Use:   "request SERVICE NAME KEY [JSON]",
		Short: "Make a request of an open run, and print its reply",
		Long: `Store a request for the run under KEY, wait for the reply of its function, and print
that as JSON. If you omit JSON, the arguments are zero values; pass - to read them from
standard input.

The exit code is 1 if the reply is an error, or if the run ends without replying. The
wait has no limit unless you pass --timeout, after which the exit code is 6. The
request then stays: repeat it with the same --idempotency-key to wait again.`,
		Example: "  ringcore workflow request carts add cart-7 '{\"sku\":\"mug\"}'",
		Args:    cobra.RangeArgs(3, 4),
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if cmd.Flags().Changed("idempotency-key") && call.once == "" {
			return base.Usagef("pass one, such as a UUID, or leave the flag out", "--idempotency-key is empty, and would not keep the request from being made twice")
		}
		name := args[1]
		return a.withWorkflows(func(ctx context.Context, w workflows, key string) error {
			ticket, err := call.makeRequest(ctx, w, name, key, args[3:])
			if err != nil {
				return err
			}
			ctx, stop := a.limitWait(ctx, cmd, "the run has not replied")
			defer stop()
			return a.printReply(ctx, w, name, key, ticket)
		})(cmd, []string{args[0], args[2]})
	}
	cmd.Flags().StringVar(&call.once, "idempotency-key", "", "a repeat with this value waits for the reply to the first request, and makes no other")
	return cmd
}

// makeRequest returns the reply of the request's command, which is the arguments of the query for its outcome.
func (c *methodCall) makeRequest(ctx context.Context, w workflows, name, key string, rest []string) (ticket []byte, err error) {
	if !isRequest(w.described, name) {
		return nil, base.Usagef("ringcore service describe "+w.service+" lists the methods: a request has a query that ends in .reply",
			"service %s has no request %q", w.service, name)
	}
	var args []byte
	if len(rest) > 0 {
		args = []byte(rest[0])
	}
	if string(args) == "-" {
		if args, err = io.ReadAll(io.LimitReader(c.Stdin(ctx), request.MaxArgs+1)); err != nil {
			return nil, fmt.Errorf("read the arguments: %w", err)
		}
	}
	args = bytes.TrimPrefix(args, []byte("\ufeff")) // it would lie inside the body of a named request
	if len(rest) > 0 && !json.Valid(args) {
		return nil, base.Usagef("put a text in double quotes, and all of it in single ones", "the arguments are no JSON")
	}
	if w.execution != "" {
		name += runcalls.OnlySuffix
	}
	r := base.Request{Method: http.MethodPost, Path: w.pathOf(name, key), Header: http.Header{}, Body: w.body(args)}
	r.Query = url.Values{"timeout": {w.api.Share()}}
	if c.once != "" {
		r.Header.Set("Idempotency-Key", c.once)
	}
	_, ticket, err = w.api.Do(ctx, r)
	return ticket, c.advise(err)
}

func isRequest(s *admin.ServiceAPI, name string) bool {
	return s.Find(name, "command") != nil && s.Find(name+runcalls.ReplySuffix, "query") != nil
}

func (w workflows) pathOf(method, key string) string {
	return "/v1/services/" + base.Segment(w.service) + "/" + base.Segment(method) + "/" + base.Segment(key)
}

func (a *app) printReply(ctx context.Context, w workflows, name, key string, ticket []byte) error {
	var outcome struct {
		Ended   bool
		Value   json.RawMessage
		Problem *cause
	}
	r := base.Request{Method: http.MethodGet, Path: w.pathOf(name+runcalls.ReplySuffix, key), Body: ticket}
	err := a.followUntil(ctx, w, r, func(reply []byte) (bool, error) {
		err := json.Unmarshal(reply, &outcome)
		return outcome.Ended, err
	})
	switch {
	case err != nil:
		return unanswered(err)
	case outcome.Problem != nil:
		return base.Failf(base.ExitFailed, "ringcore workflow show prints the run's steps",
			"the request has failed: %s %q", outcome.Problem.Code, outcome.Problem.Detail)
	}
	return a.PrintJSON(outcome.Value)
}

// unanswered returns the failure of a stored request whose wait has ended with cause. An exit code such as "refused" would tell
// a script that nothing was stored, so it becomes "it may still happen".
func unanswered(cause error) error {
	err := fmt.Errorf("the request was stored, but the wait for its reply has ended: %w", cause)
	if f, ok := errors.AsType[*base.Failure](cause); ok && f.Code != base.ExitFailed && f.Code != base.ExitTimeout {
		return &base.Failure{Code: base.ExitTimeout, Err: err, Hint: "repeat the request only with the same --idempotency-key"}
	}
	return err
}

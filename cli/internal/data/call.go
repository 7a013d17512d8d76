package data

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/admin/request"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/fact"
)

// methodCall is a run of ringcore call.
type methodCall struct {
	*app
	follow bool
	once   string
	limit  uint
	after  string

	hasOnce  func() bool // reports whether --idempotency-key was given
	aboutRun bool        // the method is the result or the status of a workflow's run
}

func (a *app) callCommand() *cobra.Command {
	c := &methodCall{app: a}
	cmd := &cobra.Command{
		Use:   "call SERVICE METHOD [KEY] [JSON]",
		Short: "Call a method of a service, or follow a query",
		Long: `Print the method's reply as JSON. Commands and queries take a KEY. Coverage queries and aggregates scan all
partitions, and take none. If you omit JSON, the arguments are zero values; pass - to read them from standard input.
ringcore service describe lists the methods.

To start or signal a workflow's run, name the workflow or the signal as METHOD. To wait for a run, and get an exit
code for its failure, use ringcore workflow result.`,
		Example: `  ringcore call auction bid lot-7 '{"bidder":"ann","amount":120}'
  ringcore call auction get lot-7 --follow`,
		Args: cobra.RangeArgs(2, 4),
		RunE: a.Connected(func(ctx context.Context, api *base.APIClient, args []string) error {
			return c.run(ctx, api, args[0], args[1], args[2:])
		}),
	}
	c.hasOnce = func() bool { return cmd.Flags().Changed("idempotency-key") }
	cmd.Flags().BoolVarP(&c.follow, "follow", "f", false, "print a query's reply and then each new one, a line each, until interrupted")
	cmd.Flags().UintVar(&c.limit, "limit", 0,
		"with --follow: exit after this many replies, or at a run's end; for a coverage query: print a page of this many items")
	cmd.Flags().StringVar(&c.after, "after", "", "for a coverage query: the cursor to continue from, found as next in the last item of a page")
	cmd.Flags().StringVar(&c.once, "idempotency-key", "", "a repeat of the command with this value gets the first reply, and does not run again")
	return cmd
}

func (c *methodCall) run(ctx context.Context, api *base.APIClient, service, method string, rest []string) error {
	if c.hasOnce() && c.once == "" {
		return base.Usagef("pass one, such as a UUID, or leave the flag out", "--idempotency-key is empty, and would not keep the command from running twice")
	}
	var described admin.ServiceAPI
	if err := api.Get(ctx, "/v1/services/"+base.Segment(service), nil, &described); err != nil {
		return err
	}
	m, err := c.find(&described, method)
	if err != nil {
		return err
	}
	c.aboutRun = m.Kind == "query" && isAboutRun(&described, method)
	r := base.Request{Method: http.MethodPost, Path: "/v1/services/" + service + "/" + base.Segment(method), Header: http.Header{}}
	usage := fmt.Sprintf("ringcore call %s %s", service, base.ShellWord(method))
	switch example := " " + base.ShellWord(string(m.Args)); {
	case m.Keyed() && len(rest) == 0:
		return base.Usagef(usage+" KEY"+example, "%s needs a key", method)
	case m.Keyed() && len(rest) == 1 && looksLikeArguments(rest[0]):
		return base.Usagef(usage+" KEY "+base.ShellWord(rest[0])+"; if that is the key, give the arguments after it", "%s needs a key before its arguments", method)
	case m.Keyed():
		r.Path += "/" + base.Segment(rest[0])
		rest = rest[1:]
	case len(rest) > 1:
		return base.Usagef(usage+example, "%s reads all keys, and takes none", method)
	}
	if len(rest) > 0 {
		r.Body = []byte(rest[0])
	}
	if string(r.Body) == "-" {
		if r.Body, err = io.ReadAll(io.LimitReader(c.Stdin(ctx), request.MaxArgs+1)); err != nil {
			return fmt.Errorf("read the arguments: %w", err)
		}
	}
	if m.Kind == "query" {
		r.Method = http.MethodGet // with a body: it may go to another endpoint, and reaches no command of that name
	}
	if c.follow {
		return c.followQuery(ctx, api, r)
	}
	return c.send(ctx, api, m, r)
}

// looksLikeArguments reports whether word is a JSON object or list. Taken for the key, it would have the method run
// there with zero values.
func looksLikeArguments(word string) bool {
	return json.Valid([]byte(word)) && (word[0] == '{' || word[0] == '[')
}

// find returns the method to call, if the flags fit it.
func (c *methodCall) find(s *admin.ServiceAPI, name string) (*admin.MethodView, error) {
	m := s.Find(name)
	see := "ringcore service describe " + s.Name + " lists the methods"
	if c.follow {
		m = cmp.Or(s.Find(name, "query"), m)
	}
	switch {
	case m == nil:
		return nil, base.Usagef(see, "%w", s.NoMethod(name))
	case c.follow && m.Kind != "query":
		return nil, base.Usagef(see, "only queries can be followed, and %s is none", name)
	case c.after != "" && m.Kind != "coverage":
		return nil, base.Usagef(`an index or a stream takes its position as an argument: '{"after":"…"}'`, "--after is for coverage queries, and %s is none", name)
	case c.limit > 0 && !c.follow && m.Kind != "coverage":
		return nil, base.Usagef("add --follow", "--limit counts the replies of a followed query")
	}
	return m, nil
}

func (c *methodCall) send(ctx context.Context, api *base.APIClient, m *admin.MethodView, r base.Request) error {
	r.Query = url.Values{"timeout": {api.Share()}}
	if c.limit > 0 {
		r.Query.Set("limit", fmt.Sprint(c.limit))
	}
	if c.after != "" {
		r.Query.Set("after", c.after)
	}
	if c.once != "" {
		r.Header.Set("Idempotency-Key", c.once)
	}
	_, reply, err := api.Do(ctx, r)
	if err != nil && m.Kind == "command" {
		return c.advise(err)
	}
	if err != nil {
		return err
	}
	if c.endOfRun(reply).failed {
		c.Note("the query has succeeded, but the run has not: ringcore workflow result exits with 1 for such a run")
	}
	return c.PrintJSON(json.RawMessage(reply))
}

// advise says how to go on after a command whose outcome is open. A read does not settle that: it may still run.
func (c *methodCall) advise(err error) error {
	f, ok := errors.AsType[*base.Failure](err)
	if !ok {
		return err
	}
	open := f.Code == base.ExitTimeout
	if p, ok := errors.AsType[*base.ProblemError](err); ok {
		open = slices.Contains([]wire.Code{wire.Maybe, wire.Deadline, wire.QuorumNotMet}, wire.CodeNamed(p.Code))
		open = open && !fact.TooFewReplicas.In(p)
	}
	switch {
	case base.IsProblem(err, wire.Conflict):
		f.Hint = "" // it is about the key, and the usual hint about the cluster
	case !open:
	case c.once != "":
		f.Hint = "the command may have run, or may still run: repeat it with the same --idempotency-key until it is answered"
	default:
		f.Hint = "the command may have run, or may still run, and a repeat could run it twice; give commands an --idempotency-key to make them safe to repeat"
	}
	return err
}

// followQuery prints a query's replies. After a reconnect it leaves out the reply that it has printed last. A stream
// resumes after the entry that it has printed last.
func (c *methodCall) followQuery(ctx context.Context, api *base.APIClient, r base.Request) error {
	r.Header.Set("Accept", "text/event-stream, "+problem.ContentType) // a failure at the start has its status
	var last string
	var printed uint
	s := eventStream{app: c.app, request: func() base.Request { return r }}
	s.handle = func(e event) (done bool, err error) {
		if e.id != "" {
			r.Header.Set("Last-Event-ID", e.id)
			last = "" // two entries may have the same value
		}
		switch {
		case e.data == "" || e.data == last:
		case e.name == "problem":
			refusal := base.Refusal(new(http.Response), []byte(e.data))
			if base.IsProblem(refusal, wire.PositionGone) {
				return true, refusal
			}
			c.Note("%v", refusal)
		default:
			printed++
			_, err = fmt.Fprintln(c.Out, e.data)
			done = c.limit > 0 && c.endOfRun([]byte(e.data)).ended // no further reply need ever come
		}
		last = cmp.Or(e.data, last)
		return done || c.limit > 0 && printed == c.limit, err
	}
	return s.run(ctx, api)
}

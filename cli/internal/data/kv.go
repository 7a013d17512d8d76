package data

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/kv"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// kvFlags are the flags of the key/value commands.
type kvFlags struct {
	bucket       string
	r, w, pr, pw string
	sloppy       string
	yes          bool

	context     string // of the read that a write follows
	ifAbsent    bool
	ifUnchanged bool
	ttl         time.Duration
}

func (a *app) kvCommand() *cobra.Command {
	f := &kvFlags{}
	g := base.Group("kv", "Read and write keys",
		a.kvPut(f), a.kvGet(f), a.kvDelete(f), a.kvList(f, "keys"), a.kvList(f, "values"), a.kvClear(f), a.kvExport(f), a.kvImport(f), a.kvWatch(f))
	g.PersistentFlags().StringVarP(&f.bucket, "bucket", "b", "default", "bucket")
	return g
}

func (f *kvFlags) addRead(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.r, "r", "", "replicas that must answer a read: a number, one, quorum or all")
	cmd.Flags().StringVar(&f.pr, "pr", "", "how many of them must be primaries")
}

func (f *kvFlags) addWrite(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.w, "w", "", "replicas that must have stored a write: a number, one, quorum or all")
	cmd.Flags().StringVar(&f.pw, "pw", "", "how many of them must be primaries")
	f.addSloppy(cmd)
}

func (f *kvFlags) addSloppy(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.sloppy, "sloppy", "", "count fallbacks towards the quorum; --sloppy=false overrides the bucket")
	cmd.Flags().Lookup("sloppy").NoOptDefVal = "true"
}

func (f *kvFlags) addContext(cmd *cobra.Command, about string) {
	cmd.Flags().StringVar(&f.context, "context", "", about+", as kv get -o json shows it")
}

// header is the context and the condition of a write.
func (f *kvFlags) header() (http.Header, error) {
	h := http.Header{}
	if f.context != "" {
		h.Set(kv.ContextHeader, f.context)
	}
	switch {
	case f.ifAbsent && f.ifUnchanged:
		return nil, base.Usagef("", "--if-absent and --if-unchanged exclude each other")
	case f.ifAbsent:
		h.Set("If-None-Match", "*")
	case f.ifUnchanged && f.context == "":
		return nil, base.Usagef("pass the context that kv get -o json shows", "--if-unchanged needs --context")
	case f.ifUnchanged:
		h.Set("If-Match", `"`+f.context+`"`)
	}
	return h, nil
}

// query is what the flags say to the API.
func (f *kvFlags) query(api *base.APIClient) url.Values {
	q := url.Values{"timeout": {api.Share()}}
	for name, value := range map[string]string{"r": f.r, "w": f.w, "pr": f.pr, "pw": f.pw, "sloppy": f.sloppy} {
		if value != "" {
			q.Set(name, value)
		}
	}
	if f.ttl > 0 {
		q.Set("expires", time.Now().Add(f.ttl).UTC().Format(time.RFC3339Nano))
	}
	return q
}

// path returns the URL path of a key, or of the bucket if key is empty.
func (f *kvFlags) path(key string) string {
	p := "/v1/kv/" + base.Segment(f.bucket)
	if key != "" {
		p += "/" + base.Segment(key)
	}
	return p
}

// checkKey refuses what would name the bucket instead.
func (f *kvFlags) checkKey(key string) error {
	if key == "" || f.bucket == "" {
		return base.Usagef("", "the key and the bucket cannot be empty")
	}
	return nil
}

func (a *app) kvPut(f *kvFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "put KEY VALUE",
		Short:   "Store a value; - reads it from stdin",
		Example: "  ringcore kv put k1 v1\n  ringcore kv put session abc --ttl 30m\n  ringcore kv put photo - <photo.jpg",
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("ttl") && f.ttl <= 0 {
				return base.Usagef("pass for example --ttl 30m, or no --ttl for a value that never expires", "the time to live is %s", f.ttl)
			}
			value := []byte(args[1])
			if args[1] == "-" {
				var err error
				if value, err = io.ReadAll(a.Stdin(cmd.Context())); err != nil {
					return fmt.Errorf("read the value from stdin: %w", err)
				}
			}
			if _, _, err := a.kv(cmd, f, "PUT", args[0], value); err != nil {
				return err
			}
			return a.Done("ok", map[string]codec.Text{"bucket": codec.Text(f.bucket), "key": codec.Text(args[0])})
		},
	}
	f.addWrite(cmd)
	f.addContext(cmd, "the causal context of the read that this write follows: in a bucket with siblings it replaces what that showed")
	base.DurationFlag(cmd, &f.ttl, "ttl", 0, "expire the value after this time, such as 90s, 24h or 7d, counted from this machine's clock")
	cmd.Flags().BoolVar(&f.ifAbsent, "if-absent", false, "only if the key has no value")
	cmd.Flags().BoolVar(&f.ifUnchanged, "if-unchanged", false, "only if the key has not been written since the read of --context")
	return cmd
}

func (a *app) kvGet(f *kvFlags) *cobra.Command {
	cmd := base.Command("get KEY", "Print a value", func(cmd *cobra.Command, args []string) error { return a.printValue(cmd, f, "GET", args[0]) })
	f.addRead(cmd)
	f.addSloppy(cmd)
	return cmd
}

func (a *app) kvDelete(f *kvFlags) *cobra.Command {
	cmd := base.Command("delete KEY", "Delete a key and print its old value", func(cmd *cobra.Command, args []string) error { return a.printValue(cmd, f, "DELETE", args[0]) })
	f.addWrite(cmd)
	f.addContext(cmd, "the causal context of a read: in a bucket with siblings only what that showed is removed")
	return cmd
}

// kv runs one request about one key. A missing key is a failure that says no
// more than that.
func (a *app) kv(cmd *cobra.Command, f *kvFlags, method, key string, body []byte) (*http.Response, []byte, error) {
	if err := f.checkKey(key); err != nil {
		return nil, nil, err
	}
	if f.context != "" && slices.Contains(a.ContextNames(cmd), f.context) {
		return nil, nil, base.Usagef("did you mean --cluster "+f.context+"?", "--context takes the causal context of a read, not the name of a cluster")
	}
	header, err := f.header()
	if err != nil {
		return nil, nil, err
	}
	api, err := a.API()
	if err != nil {
		return nil, nil, err
	}
	res, value, err := api.Do(cmd.Context(), base.Request{Method: method, Path: f.path(key), Query: f.query(api), Header: header, Body: body})
	if base.IsProblem(err, wire.NotFound) {
		a.Note("not found")
		return nil, nil, &base.Failure{Code: base.ExitFailed, Err: errors.New("not found"), Quiet: true}
	}
	return res, value, err
}

// printValue runs a request about key, and prints the value in the answer; all of them if there are siblings.
func (a *app) printValue(cmd *cobra.Command, f *kvFlags, method, key string) error {
	res, body, err := a.kv(cmd, f, method, key, nil)
	if err != nil {
		return err
	}
	if res.StatusCode == http.StatusMultipleChoices {
		return a.printSiblings(f, key, res, body)
	}
	if a.JSON() {
		doc := map[string]any{"bucket": codec.Text(f.bucket), "key": codec.Text(key), "value": string(body)}
		if !utf8.Valid(body) {
			doc["value"] = body
			doc["encoding"] = "base64"
		}
		if c := res.Header.Get(kv.ContextHeader); c != "" {
			doc["context"] = c
		}
		if at, err := http.ParseTime(res.Header.Get("Expires")); err == nil {
			doc["expires"] = at
		}
		return a.PrintJSON(doc)
	}
	_, err = a.Out.Write(append(body, '\n'))
	return err
}

// printSiblings prints the values of a key that was written concurrently.
func (a *app) printSiblings(f *kvFlags, key string, res *http.Response, body []byte) error {
	var values [][]byte // base64
	if err := json.Unmarshal(body, &values); err != nil {
		return fmt.Errorf("the list of siblings: %w", err)
	}
	if a.JSON() {
		return a.PrintJSON(map[string]any{
			"bucket": codec.Text(f.bucket), "key": codec.Text(key), "siblings": values, "encoding": "base64", "context": res.Header.Get(kv.ContextHeader),
		})
	}
	a.Note("%d siblings: values that were written without knowing of each other. To leave one, put it with the --context that kv get -o json shows", len(values))
	for _, v := range values {
		if _, err := a.Out.Write(append(v, '\n')); err != nil {
			return err
		}
	}
	return nil
}

func (a *app) kvClear(f *kvFlags) *cobra.Command {
	cmd := base.Command("clear", "Remove every key of a bucket", func(cmd *cobra.Command, _ []string) error {
		if !f.yes && !a.confirm(cmd.Context(), "Remove every key of bucket %q? [y/N] ", f.bucket) {
			return base.Usagef("pass --yes", "clearing bucket %q was not confirmed", f.bucket)
		}
		if err := f.checkKey("any"); err != nil {
			return err
		}
		api, err := a.API()
		if err != nil {
			return err
		}
		_, body, err := api.Do(cmd.Context(), base.Request{Method: "DELETE", Path: f.path(""), Query: f.query(api)})
		if err != nil {
			return err
		}
		return a.Done("ok", json.RawMessage(body))
	})
	f.addWrite(cmd)
	cmd.Flags().BoolVar(&f.yes, "yes", false, "do not ask")
	return cmd
}

// confirm asks a question if somebody sits at a terminal.
func (a *app) confirm(ctx context.Context, format string, args ...any) bool {
	if !base.IsTerminal(a.In) {
		return false
	}
	fmt.Fprintf(a.Err, format, args...)
	var answer string
	_, _ = fmt.Fscanln(a.Stdin(ctx), &answer)
	return answer == "y" || answer == "yes"
}

package data

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
)

func (a *app) kvWatch(f *kvFlags) *cobra.Command {
	w := &keyWatch{app: a}
	cmd := &cobra.Command{
		Use:   "watch",
		Short: "Print the changes of an exact (strongly consistent) bucket as they happen",
		Long: `Print each change of a key, until interrupted. After a broken connection it resumes without loss, on any
of the endpoints. With -o json each line has a position, which --from accepts for an hour.`,
		Example: "  ringcore kv watch -b orders --prefix eu/\n  ringcore kv watch -o json --limit 1",
		RunE: a.Connected(func(ctx context.Context, api *base.APIClient, _ []string) error {
			w.bucket = f.bucket
			return w.run(ctx, api)
		}),
	}
	cmd.Flags().StringVar(&w.prefix, "prefix", "", "only keys that begin with this")
	cmd.Flags().StringVar(&w.position, "from", "", "continue after this position instead of now")
	cmd.Flags().UintVar(&w.limit, "limit", 0, "exit after this many changes")
	return cmd
}

// keyWatch is a run of kv watch.
type keyWatch struct {
	*app
	bucket, prefix, position string
	limit, printed           uint
}

func (w *keyWatch) run(ctx context.Context, api *base.APIClient) error {
	s := eventStream{app: w.app, greeting: "watching bucket " + w.bucket}
	s.request = func() base.Request {
		return base.Request{Method: http.MethodGet, Path: "/v1/watch", Query: url.Values{"bucket": {w.bucket}, "prefix": {w.prefix}, "from": {w.position}}}
	}
	s.handle = func(e event) (bool, error) {
		w.position = cmp.Or(e.id, w.position)
		err := w.print(e.data, e.id)
		return w.limit > 0 && w.printed == w.limit, err
	}
	err := s.run(ctx, api)
	if ctx.Err() != nil && s.state != neverConnected {
		w.Note("to continue, pass --from=%s", w.position)
	}
	return err
}

// print shows the change in an event's data. A heartbeat has none.
func (w *keyWatch) print(data, position string) error {
	if data == "" {
		return nil
	}
	c := struct {
		admin.KeyChange
		Position string `json:"position"`
	}{Position: position}
	if err := json.Unmarshal([]byte(data), &c); err != nil {
		return fmt.Errorf("decode a change: %w", err)
	}
	w.printed++
	if w.JSON() {
		return base.PrintJSONLine(w.Out, c)
	}
	text := func(s string) string {
		if b, err := base64.StdEncoding.DecodeString(s); c.Encoding != "" && err == nil {
			s = string(b)
		}
		return base.Printable(s, "")
	}
	line := c.Event + "\t" + text(c.Key)
	if c.Value != nil {
		line += "\t" + text(*c.Value)
	}
	_, err := fmt.Fprintln(w.Out, line)
	return err
}

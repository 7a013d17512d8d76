package data

import (
	"bufio"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/cli/base"
	"github.com/ringcore/ringcore/internal/system"
)

const (
	watchSilence = 45 * time.Second // three missed heartbeats
	watchRetry   = 500 * time.Millisecond
)

func (a *app) kvWatch(f *kvFlags) *cobra.Command {
	w := &keyWatch{app: a}
	cmd := &cobra.Command{
		Use:   "watch",
		Short: "Print the changes of an exact bucket as they happen",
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
	connected, broken        bool // it has had a stream; it has reported the loss of the last
}

func (w *keyWatch) run(ctx context.Context, api *base.APIClient) error {
	for {
		retry, err := w.follow(ctx, api)
		if ctx.Err() != nil {
			if w.connected {
				w.Note("to continue, pass --from=%s", w.position)
			}
			return nil
		}
		if !retry || !w.connected {
			return err
		}
		if !w.broken {
			w.Note("reconnecting: %v", err)
		}
		w.broken, api.Endpoints = true, slices.Concat(api.Endpoints[1:], api.Endpoints[:1])
		system.Sleep(ctx, watchRetry)
	}
}

// follow prints the changes of one connection.
func (w *keyWatch) follow(ctx context.Context, api *base.APIClient) (retry bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(w.Timeout, func() { cancel(base.Failf(base.ExitTimeout, "", "the node does not answer")) })
	defer silence.Stop()
	query := url.Values{"bucket": {w.bucket}, "prefix": {w.prefix}, "from": {w.position}}
	res, err := api.Send(ctx, base.Request{Method: http.MethodGet, Path: "/v1/watch", Query: query})
	if err != nil {
		p, refused := errors.AsType[*base.ProblemError](err)
		return !refused || p.Status >= http.StatusBadGateway, cmp.Or(context.Cause(ctx), err)
	}
	defer res.Body.Close()
	if !w.connected || w.broken {
		w.Note("watching bucket %s", w.bucket)
	}
	w.connected, w.broken = true, false
	lines, data := bufio.NewReader(res.Body), ""
	for w.limit == 0 || w.printed < w.limit {
		silence.Reset(watchSilence)
		line, err := lines.ReadString('\n')
		if err != nil {
			return true, fmt.Errorf("the stream ended: %w", cmp.Or(context.Cause(ctx), err))
		}
		switch field, value, _ := strings.Cut(strings.TrimSpace(line), ": "); field {
		case "data":
			data = value
		case "id": // an event's last line
			if err := w.print(data, value); err != nil {
				return false, err
			}
			w.position, data = value, ""
		}
	}
	return false, nil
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
	if w.printed++; w.JSON() {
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

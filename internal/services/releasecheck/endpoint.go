package releasecheck

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
)

const (
	foldTries   = 5 // a node may have died, or the partition be moving
	foldPause   = 150 * time.Millisecond
	maxSilence  = time.Minute
	maxDocument = 64 << 20
)

// Endpoint is a Cluster that is reached with a program's own HTTP client.
type Endpoint struct {
	URL    string // may end in a path prefix; http:// is assumed if it has no scheme
	Client *http.Client
}

// Get implements Cluster.
func (e Endpoint) Get(ctx context.Context, path string, v any) error {
	return e.send(ctx, http.MethodGet, path, func(body io.Reader) error {
		if err := json.NewDecoder(io.LimitReader(body, maxDocument)).Decode(v); err != nil {
			return fmt.Errorf("the answer to GET %s is not that of a node; check the address and the credentials: %w", path, err)
		}
		return nil
	})
}

// Fold implements Cluster. It does without package backupclient, which would link archives and their compression into every program.
func (e Endpoint) Fold(ctx context.Context, service string, p, of int, read func(io.Reader) error) error {
	path := fmt.Sprintf("/v1/backup/%s/%d?of=%d", url.PathEscape(service), p, of)
	for try := 1; ; try++ {
		err := e.send(ctx, http.MethodPost, path, read)
		if err == nil || ctx.Err() != nil || try == foldTries {
			return err
		}
		system.Sleep(ctx, time.Duration(try)*foldPause)
	}
}

// send passes the body of a successful answer to read. It gives up when nothing has arrived for maxSilence.
func (e Endpoint) send(ctx context.Context, method, path string, read func(io.Reader) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(maxSilence, func() { cancel(fmt.Errorf("the node has sent nothing for %s", maxSilence)) })
	defer silence.Stop()

	base := strings.TrimRight(e.URL, "/")
	if !strings.Contains(base, "://") {
		base = "http://" + base
	}
	req, err := http.NewRequestWithContext(ctx, method, base+path, nil)
	if err != nil {
		return err
	}
	res, err := e.Client.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		var why struct{ Detail string }
		_ = json.NewDecoder(io.LimitReader(res.Body, maxDocument)).Decode(&why) // a proxy's answer has no detail
		return fmt.Errorf("%s %s: %s: %s", method, req.URL.Redacted(), res.Status, cmp.Or(why.Detail, "check the address and the credentials"))
	}
	return read(watchedBody{res.Body, silence})
}

// watchedBody restarts a timer whenever something arrives.
type watchedBody struct {
	io.Reader
	silence *time.Timer
}

func (b watchedBody) Read(p []byte) (int, error) {
	defer b.silence.Reset(maxSilence)
	return b.Reader.Read(p)
}

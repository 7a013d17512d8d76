package backupclient

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/rounds"
)

// A pause is often all that keeps a harmful call from running, so it goes with the calls to a standby or a new cluster.

// InheritPause pauses or resumes a service as its source has. It does nothing in a cluster that knows no pauses, or
// whose service can have no calls.
func (c *Client) InheritPause(ctx context.Context, service string, paused bool) error {
	verb := "/resume"
	if paused {
		verb = "/pause"
	}
	r := Request{Method: http.MethodPost, Path: "/v1/pending/" + segment(service) + verb, Body: []byte("{}")}
	err := c.Retry(ctx, func() error { return c.Send(ctx, r, nil) })
	if hasCode(err, wire.NotFound, wire.NotSupported, wire.BadRequest) {
		return nil
	}
	return err
}

// followPauses repeats the pauses and resumptions between the descriptions of two segments; before may be nil. A pause
// of the standby's own operator stays otherwise.
func (c *Client) followPauses(ctx context.Context, before, after json.RawMessage) error {
	var old, now rounds.Head
	_ = json.Unmarshal(before, &old) // nothing was paused then
	_ = json.Unmarshal(after, &now)  // the cluster has accepted it
	for _, s := range now.Services {
		if was, _ := serviceOf(&old, s.Name); was.Paused == s.Paused {
			continue
		}
		if err := c.InheritPause(ctx, s.Name, s.Paused); err != nil {
			return err
		}
	}
	return nil
}

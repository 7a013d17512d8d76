package backupclient

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// SetBucket changes properties of a bucket.
func (c *Client) SetBucket(ctx context.Context, name string, change wire.BucketChange) error {
	body, err := json.Marshal(change)
	if err != nil {
		return err
	}
	return c.Send(ctx, Request{Method: http.MethodPut, Path: "/v1/buckets/" + segment(name), Body: body}, nil)
}

// InheritPause pauses or resumes a service as its source has. It does nothing in a cluster that knows no pauses, or
// whose service can have no calls.
func (c *Client) InheritPause(ctx context.Context, service string, paused bool) error {
	verb := "/resume"
	if paused {
		verb = "/pause"
	}
	r := Request{Method: http.MethodPost, Path: "/v1/pending/" + segment(service) + verb, Body: []byte("{}")}
	err := c.Retry(ctx, func() error { return c.Send(ctx, r, nil) })
	if HasCode(err, wire.NotFound, wire.NotSupported, wire.BadRequest) {
		return nil
	}
	return err
}

// SetUnknownFields commits a service's setting unknown-fields.
func (c *Client) SetUnknownFields(ctx context.Context, service, value string) error {
	body, err := json.Marshal(admin.ChangeRequest{Service: service, UnknownFields: value, Commit: true})
	if err != nil {
		return err
	}
	r := Request{Method: http.MethodPost, Path: "/v1/cluster/set", Body: body}
	return c.Retry(ctx, func() error { return c.Send(ctx, r, nil) })
}

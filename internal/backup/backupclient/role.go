package backupclient

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/url"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/archive"
	"github.com/ringcore/ringcore/internal/backup/rounds"
)

// Standby returns the cluster's role and progress, as far as one node knows them.
func (c *Client) Standby(ctx context.Context) (admin.StandbyView, error) {
	return c.askStandby(ctx, Request{Method: http.MethodGet, Path: "/v1/standby"})
}

// ConfirmedStandby is Standby for a caller that acts on the role: the answer has all changes that were made before,
// through whichever node. It costs a raft commit, so it is not for polling.
func (c *Client) ConfirmedStandby(ctx context.Context) (admin.StandbyView, error) {
	view, err := c.askStandby(ctx, Request{Method: http.MethodGet, Path: "/v1/standby", Query: url.Values{"confirm": {"true"}}})
	if HasCode(err, wire.BadRequest, wire.Forbidden) { // an older node, or a user who cannot act on the role anyway
		return c.Standby(ctx)
	}
	return view, err
}

// Demote stops the cluster's writes, and returns when its archive has all of them.
func (c *Client) Demote(ctx context.Context) (admin.StandbyView, error) {
	return c.changeStandby(ctx, "/v1/standby/demote", struct{}{})
}

// AskPromotion leaves the promotion to the cluster and its importer.
func (c *Client) AskPromotion(ctx context.Context, req admin.PromoteRequest) (admin.StandbyView, error) {
	return c.changeStandby(ctx, "/v1/standby/promote", req)
}

// Supersede tells a primary that another cluster has taken its archive over.
func (c *Client) Supersede(ctx context.Context, req admin.SupersedeRequest) (admin.StandbyView, error) {
	return c.changeStandby(ctx, "/v1/standby/supersede", req)
}

// BeginImport announces records of an archive.
func (c *Client) BeginImport(ctx context.Context, req admin.ImportRequest) (admin.StandbyView, error) {
	return c.changeStandby(ctx, "/v1/standby/import/begin", req)
}

// EndImport says that the announced records have arrived. See Imported.
func (c *Client) EndImport(ctx context.Context, req admin.ImportEnd) (admin.StandbyView, error) {
	view, err := c.changeStandby(ctx, "/v1/standby/import/end", req)
	if req.Positions != nil && HasCode(err, wire.BadRequest) { // a node of release 6
		req.Positions = nil
		return c.EndImport(ctx, req)
	}
	return view, err
}

// Imported says that the segments after from and up to h are imported.
func Imported(a *archive.Archive, from uint64, h *archive.Head) admin.ImportEnd {
	to := admin.ImportedSegment{Number: h.Number, Writer: h.Cluster, Time: h.Begun.UTC(), Position: PositionOf(h), End: h.End, Takeover: h.Takeover}
	to.Idle = h.Records == 0 && !h.End && !h.Takeover
	return admin.ImportEnd{Archive: a.ID, URL: a.String(), From: from, To: to, Positions: cursorOf(h).Positions}
}

// PositionOf returns the Position of a segment's cursor. Without one it is 0, which keeps all tombstones.
func PositionOf(h *archive.Head) uint64 { return cursorOf(h).Position }

func cursorOf(h *archive.Head) (cursor rounds.Cursor) {
	_ = json.Unmarshal(h.Position, &cursor) // leaves 0 if there is none
	return cursor
}

// BeginRestore has the cluster refuse requests to the services, and hold their deferred calls, until EndRestore.
// Both do nothing with nodes of an older version.
func (c *Client) BeginRestore(ctx context.Context, backupID string, services []string) error {
	return c.markRestore(ctx, "/v1/restore/begin", admin.RestoreRequest{Backup: backupID, Services: services})
}

// BeginMerge is BeginRestore for services that are in use. It needs admin.BackupView.WholeKeys.
func (c *Client) BeginMerge(ctx context.Context, backupID string, services []string) error {
	_, err := c.changeStandby(ctx, "/v1/restore/begin", admin.RestoreRequest{Backup: backupID, Services: services, Merge: true})
	return err
}

// EndRestore ends the restore of a backup, if one has begun. It fails if that of another backup is unfinished.
func (c *Client) EndRestore(ctx context.Context, backupID string) error {
	return c.markRestore(ctx, "/v1/restore/end", admin.RestoreRequest{Backup: backupID})
}

func (c *Client) markRestore(ctx context.Context, path string, req admin.RestoreRequest) error {
	if _, err := c.changeStandby(ctx, path, req); !HasCode(err, wire.NotFound, wire.NotSupported) {
		return err
	}
	return nil
}

func (c *Client) changeStandby(ctx context.Context, path string, body any) (admin.StandbyView, error) {
	b, err := json.Marshal(body)
	if err != nil {
		return admin.StandbyView{}, err
	}
	return c.askStandby(ctx, Request{Method: http.MethodPost, Path: path, Body: b})
}

func (c *Client) askStandby(ctx context.Context, r Request) (view admin.StandbyView, err error) {
	err = c.Retry(ctx, func() error {
		view = admin.StandbyView{}
		return c.Send(ctx, r, func(body io.Reader) error { return json.NewDecoder(body).Decode(&view) })
	})
	return view, err
}

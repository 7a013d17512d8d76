package admin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/lack"
	"github.com/ringcore/ringcore/internal/platform/document"
)

// The roles of a cluster, as in StandbyView.
const (
	IsPrimary   = "primary"
	IsDemoting  = "demoting"  // it takes no writes, and its archive lacks the last ones
	IsStandby   = "standby"   // it follows an archive, and serves stale reads
	IsRestoring = "restoring" // a restore, or a standby's first import, is unfinished: it serves nothing
	// IsSuperseded is a former primary whose archive a standby has taken over. It takes no writes, and may have some
	// that the archive lacks.
	IsSuperseded = "superseded"
)

// StandbyView is the answer to GET /v1/standby: the cluster's role, and how far its archive or its import has come.
type StandbyView struct {
	Role      string    `json:"role"`
	ClusterID string    `json:"cluster_id"`
	Time      time.Time `json:"time"`             // the cluster's
	Advice    string    `json:"advice,omitempty"` // what to do next

	// StampTime is the time by which writes are ordered. It is zero while a member lacks the capability cluster-time.
	StampTime time.Time `json:"stamp_time,omitzero"`

	Archive *ArchiveLag `json:"archive,omitempty"` // the archive that this cluster writes
	// Rehearsal says that this primary comes of a rehearsed promotion. The archive and the real primary go on without it.
	Rehearsal bool `json:"rehearsal,omitempty"`

	// These are set unless it is a primary.
	Source    string         `json:"source,omitempty"`      // the id of the archive or backup that it imports
	URL       string         `json:"url,omitempty"`         // where the importer has last found that archive
	Base      string         `json:"base,omitempty"`        // the archive's full backup that it began with
	Services  []string       `json:"services,omitempty"`    // those that a restore concerns; all if empty
	Applied   AppliedSegment `json:"applied,omitzero"`      // all records up to here are imported
	Importing uint64         `json:"importing,omitempty"`   // the segment up to which some more may be
	Lag       float64        `json:"lag_seconds,omitempty"` // of a standby: the age of Applied; 0 while the primary is idle
	Until     time.Time      `json:"until,omitzero"`        // no imported record was written after

	SupersededBy string `json:"superseded_by,omitempty"` // the id of the cluster that has taken the archive over

	Asked bool `json:"asked,omitempty"` // the importer is to promote the cluster
	Lossy bool `json:"lossy,omitempty"` // even if the primary was not demoted

	// Lacks are the services that are behind the others: in a primary's archive, or in a standby. The answer to a
	// promotion has those that the standby lacked.
	Lacks []LackingService `json:"lacks,omitempty"`

	// Partial and the next two fields tell the importer which services to send.
	Partial bool             `json:"partial,omitempty"` // the standby can go on without a service
	Skipped []SkippedService `json:"skipped,omitempty"` // the services whose records are not to be sent
	Due     []string         `json:"due,omitempty"`     // those of them that it can catch up with now
}

// LackingService names a service of which an archive or a standby lacks writes: its Service, Since when, and the
// Cause. String puts them into words. See [lack.Lack].
type LackingService = lack.Lack

// SkippedService tells an importer where in the archive a standby has stopped importing a service. [lack.Skip]
// documents its fields Service, Needs, After, Since, Position, BaseOf and Removed, and its method Obsolete.
type SkippedService = lack.Skip

// CaughtUpService is a SkippedService, as an importer gives it back when it has sent the skipped records.
type CaughtUpService SkippedService

// ArchiveLag says how much a disaster would lose.
type ArchiveLag struct {
	ID      string    `json:"id"`
	Stored  time.Time `json:"stored"` // the archive has all writes that were acknowledged before
	Lag     float64   `json:"lag_seconds"`
	Segment uint64    `json:"segment,omitempty"` // the newest that the cluster knows to be stored
	Failing string    `json:"failing,omitempty"` // why the archiver stores no base, or deletes no expired files

	Unrestorable string  `json:"unrestorable,omitempty"`  // why the newest state cannot be restored
	Gap          string  `json:"gap,omitempty"`           // which earlier moments cannot be restored
	Every        float64 `json:"every_seconds,omitempty"` // between the archiver's rounds, if that is long
	Lapsed       bool    `json:"lapsed,omitempty"`        // nothing was stored for a day, so the archiver will start over
	Error        string  `json:"error,omitempty"`         // why the archiver stores nothing, if it has said so
}

// ImportedSegment is a segment of an archive.
type ImportedSegment struct {
	Number   uint64    `json:"number"`
	Writer   string    `json:"writer,omitempty"`          // the id of the cluster that has written it
	Time     time.Time `json:"time,omitzero"`             // the archive has all writes that were acknowledged before
	Position uint64    `json:"position,omitempty,string"` // no later segment adds a record that is stamped below this time
	End      bool      `json:"end,omitempty"`             // its writer was demoted, so a promotion loses nothing
	Takeover bool      `json:"takeover,omitempty"`        // it gives the archive to its writer; importing its own promotes a cluster
	Idle     bool      `json:"idle,omitempty"`            // nobody wrote at that time, so the next segment may come only after 30 s
}

// AppliedSegment is the segment that a standby has reached.
type AppliedSegment ImportedSegment

// PromoteRequest is the body of POST /v1/standby/promote. Unless the primary was demoted, it needs Stopped and AcceptLoss.
type PromoteRequest struct {
	Stopped    bool `json:"stopped,omitempty"`     // the primary takes no writes any more
	AcceptLoss bool `json:"accept_loss,omitempty"` // its writes that the archive lacks are lost
	// WithoutArchive promotes the cluster as it is. Otherwise its importer imports the rest of the archive, and fences
	// the primary's archiver.
	WithoutArchive bool `json:"without_archive,omitempty"`
	Incomplete     bool `json:"incomplete,omitempty"` // with WithoutArchive: even in the middle of an import or a restore

	// Rehearse makes the standby a primary of its own, with what it has imported, and leaves the archive alone. It cannot
	// follow again. Its timers, messages and tasks are paused, unless RunCalls is set.
	Rehearse bool `json:"rehearse,omitempty"`
	RunCalls bool `json:"run_calls,omitempty"`
}

// demoteRequest is the body of POST /v1/standby/demote.
type demoteRequest struct{}

// ImportRequest is the body of POST /v1/standby/import/begin, which announces the records of an archive's segments up to To.
type ImportRequest struct {
	Archive string          `json:"archive"`
	URL     string          `json:"url,omitempty"`
	Base    string          `json:"base,omitempty"` // the name of the full backup that comes first, into a new cluster
	To      uint64          `json:"to"`
	Fixed   time.Time       `json:"fixed,omitzero"`    // of segment To: no record was written after
	Meta    json.RawMessage `json:"meta,omitempty"`    // of segment To
	Removed []string        `json:"removed,omitempty"` // the services that the primary has removed since the applied segment

	Partial  bool             `json:"partial,omitempty"`   // the caller heeds StandbyView.Lacks and Skipped
	CaughtUp *CaughtUpService `json:"caught_up,omitempty"` // its records up to To are stored now
}

// ImportEnd is the body of POST /v1/standby/import/end, which says that all records after segment From and up to To are stored.
type ImportEnd struct {
	Archive string          `json:"archive"`
	URL     string          `json:"url,omitempty"`
	From    uint64          `json:"from"`
	To      ImportedSegment `json:"to"`
	Serve   bool            `json:"serve,omitempty"` // a cluster that has imported its base becomes a standby

	Positions *lack.Positions `json:"positions,omitempty"` // To.Position by service, if those differ
}

// RestoreRequest is the body of POST /v1/restore/begin and /v1/restore/end.
type RestoreRequest struct {
	Backup   string   `json:"backup"`             // its id, or the archive's
	Services []string `json:"services,omitempty"` // at the beginning: those that it concerns; all if empty
	Merge    bool     `json:"merge,omitempty"`    // at the beginning: the named services are in use, so their deliveries must end first
}

// Standbys is a Node whose cluster can be a standby. The methods return the view after their change.
type Standbys interface {
	Standby(ctx context.Context) (StandbyView, error)
	// Demote returns when the archive has all writes.
	Demote(ctx context.Context) (StandbyView, error)
	// Promote returns when the cluster takes writes.
	Promote(ctx context.Context, req PromoteRequest) (StandbyView, error)

	BeginImport(ctx context.Context, req ImportRequest) (StandbyView, error)
	// Import merges the records of a round's stream, and returns when all are on a majority of their replicas.
	Import(ctx context.Context, archive string, blocks io.Reader) (Restored, error)
	EndImport(ctx context.Context, req ImportEnd) (StandbyView, error)
	// MergeVersions copies items of a service, which are in key order, and makes one of those with the same key.
	MergeVersions(ctx context.Context, service string, in *wire.BlockReader, out *wire.BlockWriter) error

	// BeginRestore closes the services until EndRestore. Both do nothing while a member is too old for that.
	BeginRestore(ctx context.Context, req RestoreRequest) (StandbyView, error)
	EndRestore(ctx context.Context, req RestoreRequest) (StandbyView, error)
}

func (a *api) standbyRoutes() []route {
	demote := func(s Standbys, ctx context.Context, _ demoteRequest) (StandbyView, error) { return s.Demote(ctx) }
	endImport := func(s Standbys, ctx context.Context, req ImportEnd) (StandbyView, error) {
		markRoutine(ctx, !req.Serve && !req.To.End && !req.To.Takeover)
		return s.EndImport(ctx, req)
	}
	return []route{
		{"GET", "/v1/standby", "the cluster's role, and the lag of its archive or of its import", answer(a.getStandby)},
		{"POST", "/v1/standby/demote", "{}: the primary stops taking writes, and completes its archive", changeRole(a, demote)},
		{"POST", "/v1/standby/promote", `{"stopped":true,"accept_loss":true}: the standby becomes a primary; {} after a demotion`, changeRole(a, Standbys.Promote)},
		{"POST", "/v1/standby/supersede", "an archiver says that another cluster has taken the archive over: this one stops taking writes", accept(a.postSupersede)},
		{"POST", "/v1/standby/import/begin", "an importer announces the records of an archive's segments", withWriter(a.postImportBegin)},
		{"POST", "/v1/standby/import/records", "?archive=ID: merges the records of a round under their own stamps, 16 MiB at most", withWriter(a.postImportRecords)},
		{"POST", "/v1/standby/import/end", "an importer says that the announced records are stored", changeRole(a, endImport)},
		{"POST", "/v1/restore/begin", "the cluster serves nothing of the services until the restore ends", changeRole(a, Standbys.BeginRestore)},
		{"POST", "/v1/restore/end", "the cluster serves the restored services again", changeRole(a, Standbys.EndRestore)},
		{"POST", "/v1/merge/{service}", "answers records in key order with one for each key, merged by the service; stores nothing", a.postMerge},
	}
}

func (a *api) standbys() (Standbys, error) {
	s := a.can.standbys
	if s == nil {
		return nil, wire.Errorf(wire.NotSupported, "this node cannot be part of a standby")
	}
	return s, nil
}

// roleConfirmer is a node whose own knowledge of the role may lag.
type roleConfirmer interface {
	ConfirmedStandby(ctx context.Context) (StandbyView, error)
}

func (a *api) getStandby(r *http.Request) (any, error) {
	confirm, err := strconv.ParseBool(cmp.Or(r.URL.Query().Get("confirm"), "false"))
	if err != nil {
		return nil, wire.Errorf(wire.BadRequest, "?confirm= is true or false")
	}
	if node := a.can.roleConfirmer; node != nil && confirm {
		return node.ConfirmedStandby(r.Context())
	}
	s, err := a.standbys()
	if err != nil {
		return nil, err
	}
	return s.Standby(r.Context())
}

func changeRole[Body any](a *api, change func(Standbys, context.Context, Body) (StandbyView, error)) http.HandlerFunc {
	return accept(func(r *http.Request, body Body) (any, error) {
		s, err := a.standbys()
		if err != nil {
			return nil, err
		}
		return change(s, r.Context(), body)
	})
}

// postImportBegin takes a body that may exceed the usual limit: it has the properties of all buckets.
func (a *api) postImportBegin(w http.ResponseWriter, r *http.Request) (any, error) {
	s, err := a.standbys()
	if err != nil {
		return nil, err
	}
	body, err := readRecords(w, r)
	var req ImportRequest
	if err == nil {
		if err = document.Strict(body.Bytes(), &req); err != nil {
			err = wire.Errorf(wire.BadRequest, "the body: %v", err)
		}
	}
	if err != nil {
		return nil, err
	}
	markRoutine(r.Context(), req.Base == "")
	return s.BeginImport(r.Context(), req)
}

func (a *api) postImportRecords(w http.ResponseWriter, r *http.Request) (any, error) {
	s, err := a.standbys()
	if err != nil {
		return nil, err
	}
	body, err := readRecords(w, r)
	if err != nil {
		return nil, err
	}
	markRoutine(r.Context(), true)
	done, err := s.Import(r.Context(), r.URL.Query().Get("archive"), body)
	return done, recordsFailed(err)
}

func (a *api) postMerge(w http.ResponseWriter, r *http.Request) {
	var body *bytes.Buffer
	var merged bytes.Buffer
	s, err := a.standbys()
	if err == nil {
		body, err = readRecords(w, r)
	}
	if err == nil {
		err = s.MergeVersions(r.Context(), r.PathValue("service"), wire.NewBlockReader(body), wire.NewBlockWriter(&merged))
	}
	if err != nil {
		problem.Write(w, r, recordsFailed(err))
		return
	}
	w.Header().Set("Content-Type", RecordBlocks)
	_, _ = merged.WriteTo(w) // the caller has gone: nothing to do about it
}

// withWriter is answer for a handler that reads its body itself.
func withWriter(fn func(http.ResponseWriter, *http.Request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		answer(func(r *http.Request) (any, error) { return fn(w, r) })(w, r)
	}
}

// readRecords reads a body of up to MaxRestoreBody bytes.
func readRecords(w http.ResponseWriter, r *http.Request) (*bytes.Buffer, error) {
	body := bytes.NewBuffer(make([]byte, 0, min(max(r.ContentLength, 0), MaxRestoreBody)+bytes.MinRead))
	_, err := body.ReadFrom(http.MaxBytesReader(w, r.Body, MaxRestoreBody))
	setReadDeadline(w, time.Time{}) // the deadline applies only to reading the body
	return body, recordsFailed(err)
}

// recordsFailed gives a code to the failure of reading a body of records.
func recordsFailed(err error) error {
	if tooLong, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return wire.Errorf(wire.TooLarge, "the records are longer than %d bytes: send fewer at a time", tooLong.Limit)
	}
	if errors.Is(err, wire.ErrBlocks) {
		return wire.Errorf(wire.BadRequest, "the records: %v", err)
	}
	return err
}

// Loss says what a promotion at the applied segment loses; "" if nothing.
func (v *StandbyView) Loss() string {
	loss := v.lossOfAll()
	if v.Role != IsStandby || len(v.Lacks) == 0 {
		return loss
	}
	if loss != "" {
		loss += "; "
	}
	return loss + "the standby lacks " + lack.Text(v.Lacks) + "; " + lack.Consequence
}

// lossOfAll is the part of Loss that concerns all services.
func (v *StandbyView) lossOfAll() string {
	if v.Applied.End || v.Applied.Writer == v.ClusterID {
		return ""
	}
	return fmt.Sprintf("the primary was not demoted, so all that it has acknowledged since %s, %s ago, is lost",
		v.Applied.Time.UTC().Format("2006-01-02T15:04:05.000Z"), seconds(v.Time.Sub(v.Applied.Time).Seconds()))
}

// Summary describes the role and the lag in one line.
func (v *StandbyView) Summary() string {
	text := v.roleAndLag()
	for _, l := range v.Lacks {
		text += ", and lacks writes of service " + l.Service
	}
	return text
}

func (v *StandbyView) roleAndLag() string {
	switch {
	case v.Role == IsSuperseded:
		return "superseded by cluster " + v.SupersededBy
	case v.Rehearsal:
		return "primary in a rehearsal"
	case v.Role == IsRestoring && len(v.Services) > 0:
		return "restoring " + strings.Join(v.Services, ", ")
	case v.Role == IsStandby && v.Applied.End:
		return fmt.Sprintf("standby at segment %d, the last of a demoted primary", v.Applied.Number)
	case v.Role == IsStandby && v.Applied.Idle && v.Lag == 0:
		return fmt.Sprintf("standby at segment %d, up to date with a primary that was idle %s ago", v.Applied.Number, seconds(v.Time.Sub(v.Applied.Time).Seconds()))
	case v.Role == IsStandby:
		return fmt.Sprintf("standby at segment %d, %s behind its primary", v.Applied.Number, seconds(v.Lag))
	case v.Archive != nil && v.Archive.Unrestorable != "":
		return fmt.Sprintf("%s; its archive cannot be restored: %s", v.Role, v.Archive.Unrestorable)
	case v.Archive != nil:
		return fmt.Sprintf("%s; its archive is %s behind", v.Role, seconds(v.Archive.Lag))
	}
	return v.Role
}

func seconds(s float64) time.Duration {
	return time.Duration(max(s, 0) * float64(time.Second)).Round(100 * time.Millisecond)
}

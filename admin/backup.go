package admin

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/admin/request"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// RecordBlocks is the content type of a stream of record blocks; see wire.BlockWriter.
const RecordBlocks = "application/vnd.ringcore.records"

// Body size limits for backup and restore.
const (
	MaxRestoreBody = request.MaxRecords // bytes of records in a POST /v1/restore/{service}/{partition}
	maxKnown       = 64 << 10           // bytes of a hash tree
)

// BackupView is the answer to GET /v1/backup: the cluster metadata that a backup needs.
type BackupView struct {
	ClusterID  string                      `json:"cluster_id"`
	Time       time.Time                   `json:"time"` // a backup started now has all writes acknowledged before this time
	Version    string                      `json:"version"`
	Epoch      uint64                      `json:"epoch"`
	Partitions int                         `json:"partitions"`
	Replicas   int                         `json:"replicas"`
	Services   []BackupService             `json:"services"` // by name
	Buckets    map[string]wire.BucketProps `json:"buckets"`
	NoHashes   bool                        `json:"no_hashes,omitempty"`  // the cluster has had no exact bucket, and restores no hashes
	Whole      bool                        `json:"whole,omitempty"`      // it has rounds, so a backup can wait for transactions and messages
	Missing    bool                        `json:"missing,omitempty"`    // it can restore only the keys that do not exist
	Resized    time.Time                   `json:"resized,omitzero"`     // when the number of partitions last changed
	AnyStamps  bool                        `json:"any_stamps,omitempty"` // it restores records that are stamped ahead of its time
	WholeKeys  bool                        `json:"whole_keys,omitempty"` // a restore can delete records of an exact service that it has closed
	Partial    bool                        `json:"partial,omitempty"`    // its rounds can name the services that are in trouble
}

// BackupService is a service whose records can be backed up.
type BackupService struct {
	Name        string `json:"name"`
	Replicas    int    `json:"replicas"`
	PlacedByKey bool   `json:"placed_by_key,omitempty"` // it is no Placer: in a ring of another size, a record goes where its own key belongs
	Unavailable string `json:"unavailable,omitempty"`   // why it cannot be backed up or restored through this node now
	Paused      bool   `json:"paused,omitempty"`        // an operator has paused its deferred calls in the whole cluster
	Exact       bool   `json:"exact,omitempty"`         // its keys can have maps and deferred calls

	PlacedByBucket bool   `json:"placed_by_bucket,omitempty"` // a state goes where its key belongs in the bucket that has written it
	Bucket         string `json:"bucket,omitempty"`           // with that: the bucket that all its commands declare
	Unused         bool   `json:"unused,omitempty"`           // too few members have ever run it for a write to be acknowledged

	UnknownFields string `json:"unknown_fields,omitempty"` // its setting unknown-fields
}

// Restored is the answer to POST /v1/restore/{service}/{partition}.
type Restored struct {
	Records int64 `json:"records"`
}

// Backups backs up, exports and restores records.
type Backups interface {
	Backup(ctx context.Context) (BackupView, error)
	// Fold reads the records of a partition in the leaves that differ from the hash tree known; all
	// records if known is empty. It calls begin with those leaves, then emit for each record in key
	// order. Their arguments are valid only during the call.
	Fold(ctx context.Context, service string, partition int, known []byte, begin func(leaves []byte) error, emit func(*wire.Item) error) error
	// Export reads a partition's keys and values in bucket, or in all buckets if that is empty. It
	// calls emit with a JSON line for each key, and with nil for each skipped record.
	Export(ctx context.Context, partition int, bucket string, emit func(line []byte) error) error
	// Restore stores the records that next returns, in key order, until io.EOF. They come from
	// partition in a ring whose size is of. It returns when all are durable on a majority of their
	// replicas. An item is valid until the next call of next.
	Restore(ctx context.Context, service string, partition, of int, next func() (wire.Item, error)) (Restored, error)
}

func (a *api) backupRoutes() []route {
	return append([]route{
		{"GET", "/v1/backup", "the services, buckets and ring size that a backup covers", answer(a.getBackup)},
		{"POST", "/v1/backup/{service}/{partition}", "the partition's records, for a backup; the body is the hash tree of those it has, or nothing", a.postBackup},
		{"GET", "/v1/export/{partition}", "?bucket=B: the partition's keys and what they hold, a line of JSON each; of all buckets if none is named", a.getExport},
		{"GET", "/v1/restore/{service}/{partition}", "?of=64: the records that a partition has while a restore has closed its service", a.getRestore},
		{"POST", "/v1/restore/{service}/{partition}", "?of=64: stores the records of a partition of a ring of 64, 16 MiB at most", a.postRestore},
	}, a.roundRoutes()...)
}

func (a *api) getBackup(r *http.Request) (any, error) {
	view, err := a.node.Backup(r.Context())
	view.Services = orEmpty(view.Services)
	if err == nil {
		a.told.note(r, view.Partitions)
	}
	return view, err
}

// partitionOf returns the partition that r names, and of how many.
func (a *api) partitionOf(r *http.Request) (p, of int, err error) {
	if p, err = strconv.Atoi(r.PathValue("partition")); err != nil {
		return 0, 0, wire.Errorf(wire.BadRequest, "%q is no partition: write its number", r.PathValue("partition"))
	}
	of, err = a.ringSize(r)
	return p, of, err
}

// sizedBackups is Backups for callers that count of partitions, whatever a resize does meanwhile.
type sizedBackups interface {
	// FoldOf fails with Conflict unless the ring has that many.
	FoldOf(ctx context.Context, service string, partition, of int, known []byte, begin func(leaves []byte) error, emit func(*wire.Item) error) error
	// ExportOf reads the partition's keys wherever they are now.
	ExportOf(ctx context.Context, partition, of int, bucket string, emit func(line []byte) error) error
}

// unsized is the sizedBackups of a Node whose ring is never resized.
type unsized struct{ Backups }

func (n unsized) FoldOf(ctx context.Context, service string, p, _ int, known []byte, begin func([]byte) error, emit func(*wire.Item) error) error {
	return n.Fold(ctx, service, p, known, begin, emit)
}

func (n unsized) ExportOf(ctx context.Context, p, _ int, bucket string, emit func([]byte) error) error {
	return n.Export(ctx, p, bucket, emit)
}

func (a *api) backups() sizedBackups {
	if node := a.can.sizedBackups; node != nil {
		return node
	}
	return unsized{a.node}
}

// postBackup streams a partition's records. An error before the first byte is a problem
// document; a later one is the last block.
func (a *api) postBackup(w http.ResponseWriter, r *http.Request) {
	p, of, err := a.partitionOf(r)
	if err != nil {
		problem.Write(w, r, err)
		return
	}
	known, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxKnown))
	if err != nil {
		problem.Write(w, r, wire.Errorf(wire.BadRequest, "read the hash tree: %v", err))
		return
	}
	setReadDeadline(w, time.Time{})
	streamRecords(w, r, func(begin func([]byte) error, emit func(*wire.Item) error) error {
		return a.foldFor(r)(r.Context(), r.PathValue("service"), p, of, known, begin, emit)
	})
}

// closedFolder is a Node that shows a restore the records which it is to replace.
type closedFolder interface {
	FoldClosed(ctx context.Context, service string, partition, of int, begin func(leaves []byte) error, emit func(*wire.Item) error) error
}

func (a *api) getRestore(w http.ResponseWriter, r *http.Request) {
	streamRecords(w, r, func(begin func([]byte) error, emit func(*wire.Item) error) error {
		p, of, err := a.partitionOf(r)
		if err != nil {
			return err
		}
		node := a.can.closedFolder
		if node == nil {
			return wire.Errorf(wire.NotSupported, "this node cannot set keys back whole")
		}
		return node.FoldClosed(r.Context(), r.PathValue("service"), p, of, begin, emit)
	})
}

// streamRecords answers with the records that fold reads.
func streamRecords(w http.ResponseWriter, r *http.Request, fold func(begin func(leaves []byte) error, emit func(*wire.Item) error) error) {
	out := wire.NewBlockWriter(w)
	begun := false
	err := fold(func(leaves []byte) error {
		begun = true
		w.Header().Set("Content-Type", RecordBlocks)
		unbuffered(w)
		w.Header().Set("Cache-Control", "no-store")
		return out.Block(wire.BlockLeaves, leaves)
	}, out.Item)
	switch {
	case err == nil:
		_ = out.End() // the caller has gone: nothing to do about it
	case !begun:
		problem.Write(w, r, err)
	default:
		endWithError(out, err)
	}
}

// endWithError writes err as the last block of a response.
func endWithError(out *wire.BlockWriter, err error) {
	if body, jsonErr := json.Marshal(problem.From(err)); jsonErr == nil {
		_ = out.Block(wire.BlockError, body) // the caller has gone: nothing to do about it
	}
}

func (a *api) postRestore(w http.ResponseWriter, r *http.Request) {
	p, err := strconv.Atoi(r.PathValue("partition"))
	of, errOf := strconv.Atoi(r.URL.Query().Get("of"))
	if err != nil || errOf != nil {
		problem.Write(w, r, wire.Errorf(wire.BadRequest, "a partition and ?of= are numbers: the partition that the records were in, and of how many"))
		return
	}
	restore, err := a.restorer(r)
	if err != nil {
		problem.Write(w, r, err)
		return
	}
	in := wire.NewBlockReader(http.MaxBytesReader(w, r.Body, MaxRestoreBody))
	done, err := restore(r.Context(), r.PathValue("service"), p, of, func() (wire.Item, error) {
		it, err := in.Item(nil)
		if err == io.EOF {
			setReadDeadline(w, time.Time{}) // the deadline applies only to reading the body
		}
		return it, err
	})
	if err != nil {
		problem.Write(w, r, recordsFailed(err))
		return
	}
	writeJSON(w, r, http.StatusOK, done)
}

// exportSilence is how long an export may skip records without output. It then sends a blank line
// as a keep-alive.
const exportSilence = 5 * time.Second

// ExportEnd is the last line of an export. An export without it is truncated.
type ExportEnd struct {
	Complete bool             `json:"complete"`
	Error    *problem.Problem `json:"error,omitempty"` // why it is not complete
}

// getExport streams a partition's lines. An error before the first one is a problem document.
func (a *api) getExport(w http.ResponseWriter, r *http.Request) {
	p, of, err := a.partitionOf(r)
	if err != nil {
		problem.Write(w, r, err)
		return
	}
	w.Header().Set("Content-Type", "application/x-ndjson")
	w.Header().Set("Cache-Control", "no-store")
	unbuffered(w)
	out := bufio.NewWriterSize(w, 64<<10)
	var sent time.Time
	err = a.backups().ExportOf(r.Context(), p, of, r.URL.Query().Get("bucket"), func(line []byte) error {
		if sent.IsZero() {
			sent = time.Now()
		}
		if _, err := out.Write(line); err != nil || time.Since(sent) < exportSilence {
			return err
		}
		sent = time.Now()
		if len(line) == 0 {
			_ = out.WriteByte('\n') // Flush returns what fails here
		}
		if err := out.Flush(); err != nil {
			return err
		}
		return flushIfAble(w)
	})
	if err != nil && sent.IsZero() {
		problem.Write(w, r, err)
		return
	}
	end := ExportEnd{Complete: err == nil}
	if err != nil {
		why := problem.From(err)
		end.Error = &why
	}
	if json.NewEncoder(out).Encode(&end) == nil {
		_ = out.Flush() // the caller has gone: nothing to do about it
	}
}

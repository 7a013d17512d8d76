package admin

import (
	"context"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/rounds"
)

// roundsNode is a Node that hands its changes to archives and backups. The streams are those of package rounds.
type roundsNode interface {
	RoundsHead() (rounds.Head, error)
	Round(ctx context.Context, req *rounds.Request, to io.Writer) error
	EndRounds(ctx context.Context, last rounds.Cursor) error
	ArchiverFailed(why string) error
	Base(ctx context.Context, service string, partition, of int, to io.Writer) error
}

func (a *api) roundRoutes() []route {
	return []route{
		{"GET", "/v1/rounds", "the services, buckets and ring size that an archive covers", answer(a.getRounds)},
		{"POST", "/v1/rounds", `{"after":CURSOR}: the records that have changed since that round, which is stored`, a.postRound},
		{"POST", "/v1/rounds/end", "CURSOR: no round follows that one, so the cluster keeps nothing for it", accept(a.postRoundsEnd)},
		{"POST", "/v1/rounds/failed", `{"error":TEXT}: an archiver says why it stores nothing; status shows that for some minutes`, accept(a.postRoundsFailed)},
		{"GET", "/v1/base/{service}/{partition}", "?of=64: all records of a partition of a ring of 64, with tombstones", a.getBase},
	}
}

func (a *api) rounds() (roundsNode, error) {
	node := a.can.roundsNode
	if node == nil {
		return nil, wire.Errorf(wire.NotSupported, "this node has no rounds")
	}
	return node, nil
}

func (a *api) getRounds(*http.Request) (any, error) {
	node, err := a.rounds()
	if err != nil {
		return nil, err
	}
	return node.RoundsHead()
}

// roundsEnded is the answer to POST /v1/rounds/end.
type roundsEnded struct {
	Ended bool `json:"ended"`
}

func (a *api) postRoundsEnd(r *http.Request, last rounds.Cursor) (any, error) {
	node, err := a.rounds()
	if err != nil {
		return nil, err
	}
	return roundsEnded{Ended: true}, node.EndRounds(r.Context(), last)
}

// failureNoted is the answer to POST /v1/rounds/failed.
type failureNoted struct {
	Noted bool `json:"noted"`
}

func (a *api) postRoundsFailed(r *http.Request, failure rounds.Failure) (any, error) {
	node, err := a.rounds()
	if err != nil {
		return nil, err
	}
	markRoutine(r.Context(), true)
	return failureNoted{Noted: true}, node.ArchiverFailed(failure.Error)
}

func (a *api) postRound(w http.ResponseWriter, r *http.Request) {
	var req rounds.Request
	if err := readJSON(w, r, &req); err != nil {
		problem.Write(w, r, err)
		return
	}
	markRoutine(r.Context(), req.After.Archive != "" && !req.Begin)
	a.streamRound(w, r, func(node roundsNode, to io.Writer) error { return node.Round(r.Context(), &req, to) })
}

func (a *api) getBase(w http.ResponseWriter, r *http.Request) {
	p, err := strconv.Atoi(r.PathValue("partition"))
	of, errOf := strconv.Atoi(r.URL.Query().Get("of"))
	if err != nil || errOf != nil {
		problem.Write(w, r, wire.Errorf(wire.BadRequest, "a partition and ?of= are numbers: the partition, and of how many"))
		return
	}
	a.streamRound(w, r, func(node roundsNode, to io.Writer) error {
		return node.Base(r.Context(), r.PathValue("service"), p, of, to)
	})
}

// streamRound answers with what write writes. An error before the first byte is a problem document; a later one is
// the last block.
func (a *api) streamRound(w http.ResponseWriter, r *http.Request, write func(roundsNode, io.Writer) error) {
	setReadDeadline(w, time.Time{})
	out := &blockResponse{w: w}
	node, err := a.rounds()
	if err == nil {
		err = write(node, out)
	}
	switch {
	case err == nil:
	case out.flushed.IsZero():
		problem.Write(w, r, err)
	default:
		endWithError(wire.NewBlockWriter(w), err)
	}
}

// blockResponse is the body of a response of blocks. A slow one is flushed, so that its reader knows that it goes on.
type blockResponse struct {
	w       http.ResponseWriter
	flushed time.Time // zero before the first write
}

func (b *blockResponse) Write(p []byte) (int, error) {
	if b.flushed.IsZero() {
		b.w.Header().Set("Content-Type", RecordBlocks)
		b.w.Header().Set("Cache-Control", "no-store")
		unbuffered(b.w)
		b.flushed = time.Now()
	}
	n, err := b.w.Write(p)
	if err == nil && time.Since(b.flushed) > time.Second {
		b.flushed = time.Now()
		err = flushIfAble(b.w)
	}
	return n, err
}

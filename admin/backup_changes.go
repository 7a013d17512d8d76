package admin

import (
	"context"
	"net/http"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// foldFunc is the type of sizedBackups.FoldOf.
type foldFunc func(ctx context.Context, service string, partition, of int, known []byte, begin func(leaves []byte) error, emit func(*wire.Item) error) error

// changeFolder is a Node that can answer an incremental backup with single records, in place of whole leaves.
type changeFolder interface {
	FoldChanges(ctx context.Context, service string, partition, of int, known []byte, begin func(leaves []byte) error, emit func(*wire.Item) error) error
}

// foldFor chooses how r is answered. The caller's wish is a header, which older nodes ignore.
func (a *api) foldFor(r *http.Request) foldFunc {
	if node := a.can.changeFolder; node != nil && r.Header.Get("Prefer") == "changes" {
		return node.FoldChanges
	}
	return a.backups().FoldOf
}

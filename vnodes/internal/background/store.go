package background

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/vnodes"
)

// Expires returns when a record expires; zero for never.
type Expires func(vnodes.Record) time.Time

// Scheduled is a store that knows where its records may have expired.
type Scheduled interface{ Schedule() *Schedule }

// DiskStore is what a store on disk offers beyond storage.Store. It is declared here so that the compiler checks the
// host and the storage against one list. Digest and Tree are the types of package storage, which imports this one.
type DiskStore[Digest, Tree any] interface {
	FileSize() int64
	IsLarge() bool
	Glance() Digest
	Settle(ctx context.Context) error
	BackgroundTree() (Tree, error)
	BackgroundAscend(ctx context.Context, from []byte, fn func(key []byte, r vnodes.Record) bool) error
	SaveSchedule()
	Prefetch(n int, key func(i int) []byte)
	PostponeLatest(key []byte, got func(vnodes.Record, bool, error)) (read func())
}

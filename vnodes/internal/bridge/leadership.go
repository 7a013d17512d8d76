package bridge

import (
	"bytes"
	"context"
	"strconv"
	"sync/atomic"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/covering"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Caller sends calls to the cluster, as a node does.
type Caller interface {
	Command(ctx context.Context, service string, call wire.Call) ([]byte, error)
	Query(ctx context.Context, service string, call wire.Call) ([]byte, error)
	Cover(ctx context.Context, service string, body []byte, o covering.CoverOptions, emit func(covering.CoverItem) error) (covering.CoverResult, error)
}

// Leadership is the underlying type of vnodes.Leadership, which documents the fields of its Tenure.
type Leadership struct{ tenure Tenure }

// Tenure is what the host gives to one call of WhileLeading.
type Tenure struct {
	Ctx       context.Context // that of the call
	Caller    Caller
	Ring      *ring.Ring
	Partition ring.Partition
	Key       string
	Token     uint64
	Resigning <-chan struct{}

	Interruption *atomic.Pointer[Interruption] // why Ctx has ended; it holds nil until then
}

// Interruption is a part of the error of each call through a Leadership that fails after its context has ended. A last command
// that is undone ends the context itself, and its caller would otherwise learn only of that.
type Interruption struct{ Cause, Text string }

func (i *Interruption) Error() string { return "WhileLeading was interrupted, because " + i.Text }

// NewLeadership returns the Leadership of t.
func NewLeadership(t Tenure) *Leadership { return &Leadership{t} }

// Tenure returns what NewLeadership was given.
func (l *Leadership) Tenure() *Tenure { return &l.tenure }

// TrialKey returns the nth of the keys among which a Leadership finds one of its partition.
func TrialKey(n int) string { return trialPrefix + strconv.Itoa(n) }

const trialPrefix = "partition-"

// KeyIn implements vnodes.Leadership.KeyIn.
func KeyIn(r *ring.Ring, p ring.Partition, bucket string) []byte {
	for n := 0; ; n++ {
		if key := []byte(TrialKey(n)); r.Locate(bucket, key) == p {
			return key
		}
	}
}

// IsKeyIn reports whether KeyIn returns key. It is quick for almost all other keys.
func IsKeyIn(r *ring.Ring, p ring.Partition, bucket string, key []byte) bool {
	return bytes.HasPrefix(key, []byte(trialPrefix)) && r.Locate(bucket, key) == p && bytes.Equal(key, KeyIn(r, p, bucket))
}

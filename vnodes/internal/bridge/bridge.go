package bridge

import (
	"errors"
	"log/slog"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/txstate"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Tx is the underlying type of vnodes.Tx. The host fills in its Call and converts the
// pointer, which allocates nothing.
type Tx[R any] = txstate.Tx[Call[R]]

// Call is the state of one call to a user's vnode. Each query allocates one, so the small fields stand together.
type Call[R any] struct {
	Host      Host[R]
	Writer    Writer[R] // only a command has one
	Service   string
	Partition ring.Partition
	Deferred  bool   // see vnodes.Tx.Deferred
	Retried   bool   // see vnodes.Tx.Retried
	Reserve   bool   // see vnodes.Tx.UseReserve
	ByLeader  bool   // the service's own WhileLeading has made the call
	Caller    string // see vnodes.Tx.Caller
	Bucket    string
	Key       []byte
	After     []byte // in a coverage call that resumes
	Err       error  // the first failure
	Memo      Memo

	RunCheck *txstate.RunCheck // nil unless the call checks a copy of its key
}

// Memo is vnodes.Memo.
type Memo struct {
	Read     bool
	Stateful bool
	Asked    bool
	AnyCodec bool
	Purges   uint32
	Value    any
	Cause    uint64
	Due      int64
	Sender   uint64
}

// Warning is vnodes.Warning.
type Warning struct {
	Kind    string
	Subject string
	Record  []byte
	Text    string
	Lasts   time.Duration
}

// Host implements the methods of vnodes.Tx that every call may use. Package vnodes documents them.
type Host[R any] interface {
	Record(key []byte) (R, bool, error)
	Held(key []byte) (R, bool, error)
	Ascend(from []byte, fn func(key []byte, r R) bool) error
	Capability(name string) int
	Settled() uint64
	Exact() bool
	Now() time.Time
	Passed(t time.Time) bool
	Map(bucket string, key []byte, name string) (Map, error)
	Warn(w Warning)
	Logger() *slog.Logger
	// WarnOfCopy warns if a task was started with other options than the service declares for it.
	WarnOfCopy(task []byte, started txstate.TaskOptions)
	txstate.Settings
	txstate.Runs
}

// Writer implements the methods of vnodes.Tx that only a command may use. In any other call they fail with ErrReadOnly.
type Writer[R any] interface {
	Actor() (uint64, error)
	NewStamp(have wire.Stamp) (wire.Stamp, error)
	// Write stamps r and adds it to the command's writes. It keeps key and r's value.
	Write(key []byte, r R) error

	At(name string, when time.Time, cmd []byte) error
	Cancel(name string) error
	Send(service, bucket string, key, cmd []byte) error
	CheckSend(service string) error
	Start(task []byte) error
	Purge() error

	Workflows() txstate.Workflows
}

// Map implements one call of a method of vnodes.Map.
type Map interface {
	Get(key []byte) ([]byte, bool, error)
	Scan(from, to []byte, descending bool, fn func(key, value []byte) bool) error
	Put(key, value []byte, expires time.Time) error
	Delete(key []byte) error
	DeleteRange(from, to []byte) error
	Replace(key, value []byte) error
	txstate.Map
	// Owners implements vnodes.Tx.MapOwners, from the owner of this map on.
	Owners(fn func(bucket string, key []byte) bool) error
}

// ErrReadOnly is the failure of a query or coverage call that tries to write.
var ErrReadOnly = errors.New("write in a read-only call: only a command may write, so list the keys and send a command to each")

// ErrPermanent is what the errors of vnodes.Permanent are.
var ErrPermanent = txstate.ErrPermanent

// Buffer is the allocation that ends with a record's value. vnodes.Record embeds it, and
// Record.Behind writes into the unused bytes before the value.
type Buffer []byte

func (b *Buffer) set(to []byte) { *b = to }

// SetBuffer sets the Buffer of a *vnodes.Record. It is inlined, so record does not escape.
func SetBuffer(record interface{ set([]byte) }, b []byte) { record.set(b) }

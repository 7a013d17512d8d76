package tries

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

// lateTime is how long the success of an abandoned try is kept for a leader that asks.
const lateTime = time.Minute

// Config says how a Table reaches its cluster.
type Config struct {
	Self   ring.NodeID
	Logger *slog.Logger
	Grace  time.Duration // see Table.Await; DefaultGrace if 0
	Ring   func() *ring.Ring
	Up     func(ring.NodeID) bool
	Seen   func(ring.NodeID) bool // whether gossip takes the node for alive
	// Call returns the result of Table.Answer on another node.
	Call func(context.Context, ring.NodeID, Question) (Answer, error)
}

// Partition is a partition of a service, in a ring of Of partitions.
type Partition struct {
	Service uint32         `json:"service"`
	Number  ring.Partition `json:"number"`
	Of      int            `json:"of"`
}

// Try is an entry of a Table. It stays until its outcome is stored or given up, and its function has returned.
type Try struct {
	Began  Partition
	Task   uint64 // tells the tasks of a partition apart
	Bucket string
	Key    []byte
	Token  uint64      // set by Batch.Add; tells the tries of all nodes apart, and is never 0
	Writes atomic.Bool // its function has run a command
	Pulse  Pulse

	// Table.mu guards these.
	position  *ring.Hash // of the key; nil until it is needed
	ended     bool
	aside     bool // see StandAside
	executing bool
	succeeded bool
	then      []byte
	expires   time.Time // of a try that has succeeded after it had ended
	returned  func()    // wakes Abandon; set from then until End
}

// Table is the tries of one node. It is safe for concurrent use.
type Table struct {
	Ctx context.Context // ends at Close

	cfg     Config
	cancel  context.CancelFunc
	workers system.Group

	mu          sync.Mutex
	byPartition map[Partition]map[*Try]struct{}
	running     int // tries that have not ended, or that Abandon waits for
	leading     int // calls of WhileLeading; see leading.go
	lastToken   uint64
	heldSince   time.Time // zero unless the node drains or stops
	suspension  suspension
	interrupted map[string]int64 // by service
}

// New returns an empty table.
func New(cfg Config) *Table {
	cfg.Grace = cmp.Or(cfg.Grace, DefaultGrace)
	t := &Table{cfg: cfg, byPartition: make(map[Partition]map[*Try]struct{}), interrupted: make(map[string]int64)}
	t.lastToken = uint64(system.RequestIDs.Rand().Int64()) / 2 // far below taskcall.WorkerBit
	t.Ctx, t.cancel = context.WithCancel(context.Background())
	return t
}

// Go runs fn on a goroutine that Close waits for. After Close it returns false.
func (t *Table) Go(fn func()) bool { return t.workers.Go(fn) }

// Close interrupts the tries, and waits until they have ended.
func (t *Table) Close() {
	t.Hold(true)
	t.cancel()
	t.workers.Close()
}

// Batch is the tries that one command picks. They are listed before that is committed, so no later leader misses them.
// Either each is ended, or the batch is revoked.
type Batch struct {
	Table *Table
	Tries []*Try

	revoked bool
}

// Add lists the tries, unless the table is held or the batch is revoked.
func (b *Batch) Add(all []*Try) (added bool) {
	t := b.Table
	t.mu.Lock()
	defer t.mu.Unlock()
	if b.revoked || t.held() { // a command that has timed out may still be running
		return false
	}
	for _, try := range all {
		t.lastToken++
		try.Token = t.lastToken
		if t.byPartition[try.Began] == nil {
			t.byPartition[try.Began] = make(map[*Try]struct{})
		}
		t.byPartition[try.Began][try] = struct{}{}
	}
	t.running += len(all)
	b.Tries = all
	return true
}

// Revoke removes tries that do not start.
func (b *Batch) Revoke() {
	b.Table.mu.Lock()
	b.revoked = true
	b.Table.mu.Unlock()
	for _, try := range b.Tries {
		b.Table.End(try)
	}
}

// Execute calls the function of a try, which outlasts the try if it is abandoned.
func (t *Table) Execute(try *Try, fn func() ([]byte, error)) (then []byte, err error) {
	try.Pulse.Begin()
	t.mu.Lock()
	try.executing = true
	t.mu.Unlock()
	succeeded := false // also if fn panics
	defer func() { t.noteReturn(try, succeeded, then) }()
	then, err = fn()
	succeeded = err == nil
	return then, err
}

func (t *Table) noteReturn(try *Try, succeeded bool, then []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	try.executing = false
	try.succeeded = succeeded
	try.then = then
	switch {
	case try.returned != nil:
		try.returned()
	case try.ended:
		t.retireAbandoned(try)
	}
}

// retireAbandoned removes an abandoned try that has returned, or keeps it for lateTime if it has succeeded. mu is held.
func (t *Table) retireAbandoned(try *Try) {
	if !try.succeeded {
		delete(t.byPartition[try.Began], try)
		return
	}
	t.dropExpired(try.Began)
	try.expires = time.Now().Add(lateTime)
}

// dropExpired forgets old successes of abandoned tries. mu is held.
func (t *Table) dropExpired(p Partition) {
	for try := range t.byPartition[p] {
		if !try.expires.IsZero() && time.Now().After(try.expires) {
			delete(t.byPartition[p], try)
		}
	}
}

// End notes that the outcome of a try is stored, or never will be. A leader may then start the task again.
func (t *Table) End(try *Try) {
	t.mu.Lock()
	defer t.mu.Unlock()
	abandoned := try.ended
	try.ended = true
	try.returned = nil
	t.running--
	switch {
	case try.executing:
	case abandoned:
		t.retireAbandoned(try)
	default:
		delete(t.byPartition[try.Began], try)
	}
}

// Abandon lets a leader start the task again, though the function of its try may not have returned. It waits for that
// function, or until ctx ends, and returns its result. A drain waits too, until the caller calls End.
func (t *Table) Abandon(ctx context.Context, try *Try) (then []byte, succeeded bool) {
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	t.mu.Lock()
	try.ended = true
	try.returned = cancel
	if !try.executing {
		cancel()
	}
	t.mu.Unlock()
	<-waiting.Done()
	t.mu.Lock()
	defer t.mu.Unlock()
	return try.then, try.succeeded
}

// StandAside lets a leader start the task again, while a try whose function has returned waits to send its outcome. Unlike after
// Abandon, End then forgets the try's success: if a leader has refused it, no later one may find it.
func (t *Table) StandAside(try *Try) {
	t.mu.Lock()
	defer t.mu.Unlock()
	try.aside = true
}

// Locate returns the partition that has the task of a try, in a ring of q partitions.
func (t *Table) Locate(try *Try, q int) Partition {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.locate(try, q)
}

func (t *Table) locate(try *Try, q int) Partition {
	if try.Began.Of == q {
		return try.Began
	}
	if try.position == nil {
		try.position = new(t.cfg.Ring().Position(try.Bucket, try.Key))
	}
	return Partition{Service: try.Began.Service, Number: ring.Locate(*try.position, q), Of: q}
}

// CountInterrupted notes that a task begins again here, because its last try was interrupted.
func (t *Table) CountInterrupted(service string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.interrupted[service]++
}

// Interrupted returns the sum of CountInterrupted.
func (t *Table) Interrupted(service string) int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.interrupted[service]
}

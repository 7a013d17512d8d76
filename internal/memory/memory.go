package memory

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"io/fs"
	"math"
	"os"
	"path"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/fact"
)

// Shares are how many bytes a node may use for each purpose. With 2 GiB of memory or more, Messages and Tables have their
// full sizes.
type Shares struct {
	Messages int64 // long requests and answers under way, of all listeners
	Tables   int64 // records that are not in their files yet, outside Go's heap; at times half as much again
	Cache    int64 // often read records, outside Go's heap
}

const (
	fullMessages, leastMessages = 256 << 20, 32 << 20
	fullTables, leastTables     = 192 << 20, 16 << 20
	fullCache                   = 256 << 20
)

// Share returns the shares of a process that may use allowed bytes.
func Share(allowed int64) Shares { return share(allowed, dedicated.Load()) }

func share(allowed int64, dedicated bool) Shares {
	s := Shares{
		Messages: min(max(allowed/8, leastMessages), fullMessages),
		Tables:   min(max(allowed/8, leastTables), fullTables),
	}
	s.Cache = s.Tables / 2
	if dedicated {
		// A record takes far less memory in this cache than its whole page does in the kernel's page cache. So the cache
		// gets the half of the memory that is not for the heap, less the memtables and a reserve of a sixteenth.
		s.Cache = min(max(allowed/2-s.Tables*3/2-allowed/16, s.Cache), fullCache)
	}
	return s
}

// Dedicate declares that the process runs one node and limits its heap to Shares.Heap. The node then takes
// more memory outside the heap.
func Dedicate() { dedicated.Store(true) }

var dedicated atomic.Bool

// Ample reports whether the shares are at their largest. Only then are huge pages worth the memory that
// they waste.
func (s Shares) Ample() bool { return s.Tables >= fullTables }

// Heap is what is left for Go's heap.
func (s Shares) Heap(allowed int64) int64 {
	return max(allowed-s.Tables*3/2-s.Cache-allowed/16, allowed/2)
}

// Allowed is what this process may use: the least of GOMEMLIMIT, its control groups' limits and
// the machine's memory, or math.MaxInt64 if none is known. It is read once.
func Allowed() int64 { return allowed() }

var allowed = sync.OnceValue(func() int64 { return min(debug.SetMemoryLimit(-1), limitIn(os.DirFS("/"))) })

// limitIn returns the lowest memory limit that Linux reports under /proc and /sys: the machine's memory, and the limits of
// the process's control group and of all groups above it.
func limitIn(root fs.FS) int64 {
	least := int64(math.MaxInt64)
	note := func(text string, unit int64) {
		if n, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64); err == nil && n > 0 && n < math.MaxInt64/unit { // else it is "max"
			least = min(least, n*unit)
		}
	}
	if text, err := fs.ReadFile(root, "proc/meminfo"); err == nil {
		line, _, _ := strings.Cut(string(text), "\n") // MemTotal:  24689044 kB
		note(strings.TrimSuffix(strings.TrimPrefix(line, "MemTotal:"), "kB"), 1<<10)
	}
	groups, _ := fs.ReadFile(root, "proc/self/cgroup") // not there on other systems
	for lines := bufio.NewScanner(bytes.NewReader(groups)); lines.Scan(); {
		parts := strings.SplitN(lines.Text(), ":", 3) // 0::/a/b, and 7:memory:/a/b of version 1
		if len(parts) < 3 || parts[1] != "" && !slices.Contains(strings.Split(parts[1], ","), "memory") {
			continue
		}
		mount := "sys/fs/cgroup"
		files := []string{"memory.max", "memory.high"} // above memory.high a process is throttled
		if parts[1] != "" {
			mount = "sys/fs/cgroup/memory"
			files = []string{"memory.limit_in_bytes"}
		}
		for group := path.Clean("/" + parts[2]); ; group = path.Dir(group) { // in a container the path may be one outside it
			for _, file := range files {
				if text, err := fs.ReadFile(root, path.Join(mount, group, file)); err == nil {
					note(string(text), 1)
				}
			}
			if group == "/" {
				break
			}
		}
	}
	return least
}

// Budget bounds the bytes of the requests and replies that a node holds, on all its listeners: requests until they are
// answered, and replies until they are written.
//
// Take never waits: what does not fit is refused. A blocking semaphore could deadlock, since a request already holds memory
// when it needs more for its reply, and all requests might wait for each other. Refusals must not hit the wrong work, so
// there are three refinements. Each [Account] has an [Allowance] outside the budget, so short requests are always served.
// Replication counts in the same total but has twice the limit ([Budget.ForMembers]), so clients cannot stop it. And one
// end user gets only a [Half].
//
// A nil Budget has no limit.
type Budget struct {
	limit int64
	taken *atomic.Int64 // shared with ForMembers
	whole *Budget       // of which this is a Half; else nil

	refusals atomic.Int64
}

// NewBudget returns a Budget of limit bytes.
func NewBudget(limit int64) *Budget { return &Budget{limit: limit, taken: new(atomic.Int64)} }

// ForMembers is the same budget with twice the limit, so that clients cannot stop replication.
func (b *Budget) ForMembers() *Budget {
	if b == nil {
		return nil
	}
	return &Budget{limit: 2 * b.limit, taken: b.taken}
}

// Half returns a budget whose bytes also count in b, and which is limited to half of b. On a small node the limit is raised
// to 28 MiB, so that the largest call still fits. If b is nil, so is the result.
func Half(b *Budget) *Budget {
	if b == nil {
		return nil
	}
	half := NewBudget(max(b.limit/2, leastMessages-leastMessages/8))
	half.whole = b
	return half
}

// Take asks for n bytes. They must be given back if it returns true.
func (b *Budget) Take(n int) bool {
	if b == nil || n == 0 {
		return true
	}
	if !b.takeOwn(n) {
		b.root().refusals.Add(1)
		return false
	}
	if !b.whole.Take(n) {
		b.taken.Add(-int64(n))
		return false
	}
	return true
}

func (b *Budget) root() *Budget { return cmp.Or(b.whole, b) }

func (b *Budget) takeOwn(n int) bool {
	for {
		taken := b.taken.Load()
		if taken+int64(n) > b.limit {
			return false
		}
		if b.taken.CompareAndSwap(taken, taken+int64(n)) {
			return true
		}
	}
}

// Give returns n bytes that were taken.
func (b *Budget) Give(n int) {
	if b != nil && n != 0 {
		b.taken.Add(-int64(n))
		b.whole.Give(n)
	}
}

// Taken is how many bytes are taken now.
func (b *Budget) Taken() int64 {
	if b == nil {
		return 0
	}
	return b.taken.Load()
}

// Refusals counts how often Take has found no room, in the whole budget or a Half of it.
func (b *Budget) Refusals() int64 {
	if b == nil {
		return 0
	}
	return b.root().refusals.Load()
}

// Refusal is the reply to a request for which there is no memory.
func Refusal() *wire.Error { return &wire.Error{Code: wire.Overload, Message: string(fact.NoMemory)} }

// Refused reports whether err is a Refusal, of this node or another.
func Refused(err error) bool { return fact.NoMemory.In(err) }

// Allowance is how many bytes an Account holds without asking its Budget, so that short
// requests are served when the budget is exhausted.
const Allowance = wire.LongBody

// Account is the memory that one connection or request holds. It is safe for concurrent use.
// A nil Account has no limit.
type Account struct {
	budget *Budget
	used   atomic.Int64
}

// NewAccount returns an empty account that draws on b. Its owner must Release it.
func NewAccount(b *Budget) *Account { return &Account{budget: b} }

// Grow adds n bytes. If the budget has no room, the error is that of Refuse.
func (a *Account) Grow(n int) error {
	for a != nil {
		used := a.used.Load()
		more := charged(used+int64(n)) - charged(used)
		if !a.budget.Take(more) {
			return a.Refuse(n)
		}
		if a.used.CompareAndSwap(used, used+int64(n)) {
			break
		}
		a.budget.Give(more)
	}
	return nil
}

// Refuse returns the error for n more bytes that have found no room. That is normally Overload, which callers retry. It is
// TooLarge if the account alone would need more than its budget, or over seven eighths of the whole one: a node always has
// some other requests, so no retry would succeed.
func (a *Account) Refuse(n int) error {
	if b := a.Budget(); b != nil && int64(charged(a.used.Load()+int64(n))) > min(b.limit, b.root().limit/8*7) {
		return wire.Errorf(wire.TooLarge, string(fact.ExceedsMemory)+" %d MiB for requests and replies: "+
			"send or fetch less at a time, or give the node more memory", b.limit>>20)
	}
	return Refusal()
}

// Lacking reports whether err is either result of Refuse.
func Lacking(err error) bool { return Refused(err) || fact.ExceedsMemory.In(err) }

// Shrink returns n bytes that Grow has added.
func (a *Account) Shrink(n int) {
	if a != nil {
		left := a.used.Add(-int64(n))
		a.budget.Give(charged(left+int64(n)) - charged(left))
	}
}

// Release returns all bytes. The account can be used again.
func (a *Account) Release() {
	if a != nil {
		a.budget.Give(charged(a.used.Swap(0)))
	}
}

// Charged reports whether the account holds more than its Allowance.
func (a *Account) Charged() bool { return a != nil && a.used.Load() > Allowance }

// Budget is the budget that the account draws on.
func (a *Account) Budget() *Budget {
	if a == nil {
		return nil
	}
	return a.budget
}

func charged(used int64) int { return int(max(used-Allowance, 0)) }

type accountKey struct{}

// WithAccount returns a context whose reads charge their results to a. The size of a result
// is known only where it is read, which is several layers below the listener.
func WithAccount(ctx context.Context, a *Account) context.Context {
	return context.WithValue(ctx, accountKey{}, a)
}

// AccountOf returns the account of ctx, or nil.
func AccountOf(ctx context.Context) *Account {
	a, _ := ctx.Value(accountKey{}).(*Account)
	return a
}

// longCopy is the length from which Clone limits how many copies are made at once.
const longCopy = 256 << 10

// copying is a semaphore for the long copies. It is shared by all nodes of the process, as the heap is.
var copying = make(chan struct{}, runtime.GOMAXPROCS(0))

// Clone is bytes.Clone for a stored value. A reader charges the value to its Account only after it has the copy, and a
// goroutine is likely to be preempted during a long copy. So hundreds of readers could each hold a copy before the first is
// refused. Clone prevents that by making at most GOMAXPROCS long copies at once.
func Clone(b []byte) []byte {
	if len(b) < longCopy {
		return bytes.Clone(b)
	}
	runtime.Gosched() // has an idle thread poll the network meanwhile
	copying <- struct{}{}
	defer func() { <-copying }()
	return bytes.Clone(b)
}

package permits

import (
	"context"
	"encoding/json"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/builtin"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
)

// Service returns the built-in service whose vnode is the keeper. It has slots only while the ring's policy lists it.
func (b *Broker) Service() vnodes.Service {
	return vnodes.Service{Name: builtin.Permits, New: func(ring.Partition) vnodes.Vnode { return &vnode{broker: b} }}
}

// vnode is replaced whenever its replica begins to lead, and after a command that was not committed. So a keeper's memory
// never differs from the log.
type vnode struct {
	broker *Broker
	keeper *keeper // set by Lead
}

// Lead implements vnodes.Leader.
func (v *vnode) Lead(ctx context.Context, tx *vnodes.Tx) (err error) {
	v.keeper, err = loadKeeper(ctx, v.broker, tx)
	return err
}

// Command implements vnodes.Vnode. It may use the disk's reserve, since a refusal would take the renewals with it.
func (v *vnode) Command(tx *vnodes.Tx, cmd []byte) ([]byte, error) {
	if v.keeper == nil || v.keeper.ctx.Err() != nil {
		return nil, wire.Errorf(wire.Unavailable, "this replica does not keep the permits: send the request again")
	}
	tx.UseReserve()
	return v.keeper.command(tx, cmd)
}

// Prompt implements vnodes.PromptCommander, so that no limit on authors' handlers delays a command.
func (*vnode) Prompt([]byte) bool { return true }

// Place implements vnodes.Placer, so that the records stay together in a resize.
func (*vnode) Place([]byte) (bucket string, addressed []byte) { return "", []byte(builtin.PermitsKey) }

// store is the part of vnodes.Tx that a keeper uses.
type store interface {
	Ascend(from []byte, fn func(key []byte, r vnodes.Record) bool)
	Put(key, value []byte)
	Delete(key []byte)
	Now() time.Time
}

// The key of each record begins with one of these, and its value is JSON.
const (
	headTag   = 'h' // the head
	permitTag = 'p' // | number u64: a record
	delayTag  = 'd' // | service | 0 | task | 0 | group: a storedDelay
)

func putJSON(tx store, key []byte, value any) {
	b, _ := json.Marshal(value) // the types have only strings, numbers and times
	tx.Put(key, b)
}

// noStore forgets all that is written. It serves a keeper that has no successor.
type noStore struct{}

func (noStore) Ascend([]byte, func([]byte, vnodes.Record) bool) {}
func (noStore) Put(_, _ []byte)                                 {}
func (noStore) Delete([]byte)                                   {}
func (noStore) Now() time.Time                                  { return time.Now() }

// standAlone gives a broker without a cluster a keeper of its own.
func (b *Broker) standAlone() {
	k := newKeeper(b.ctx, b)
	k.head = head{Doubt: noDoubt}
	b.cfg.Others = func() []ring.NodeID { return nil }
	b.cfg.Stretch = func(d time.Duration) time.Duration { return d }
	b.cfg.KnowsWorkers = func() bool { return false }
	b.cfg.Removed = func() int { return 0 }
	b.cfg.Replicas = func() Replicas { return Enough }
	b.cfg.Command = func(_ context.Context, cmd []byte) ([]byte, error) { return k.command(noStore{}, cmd) }
	b.protocol.Store(&protocol{records: true})
}

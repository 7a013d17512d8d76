package caller

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/kv/kvcall"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/platform/fact"
	"github.com/ringcore/ringcore/internal/services/optional"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/internal/engine"
	"github.com/ringcore/ringcore/vnodes/kv/txn"
)

// Refusals of a program.
var (
	ErrCrossSlot  = wire.Errorf(wire.BadRequest, string(fact.CrossSlot))
	ErrOldMembers = wire.Errorf(wire.NotSupported, "not all members have the capability %s: finish the upgrade, and restart those with a --hold without it", codec.ProgramCapability)
	ErrNotRecent  = wire.Errorf(wire.NotSupported, "not all members have version 2 of the capability %s: finish the upgrade, and restart those with a --hold without it", codec.ProgramCapability)
)

// IsCrossSlot reports whether err is ErrCrossSlot, which may have come from another node.
func IsCrossSlot(err error) bool { return fact.CrossSlot.In(err) }

// Outgrown reports whether err comes from keys that were grouped by r, which has since got more partitions.
// Nothing was written then.
func (k *Caller) Outgrown(r *ring.Ring, err error) bool {
	return IsCrossSlot(err) && k.Cluster.Ring().Q() != r.Q()
}

// ErrQuorumBucket refuses what needs an exact bucket.
func ErrQuorumBucket(bucket string) error {
	return wire.Errorf(wire.NotSupported, "this needs an exact bucket, and %q is a quorum bucket: run ringcore bucket set %s exact=true", bucket, bucket)
}

// Exact reports whether one vnode runs all commands on a key of bucket: the leader, or the only replica.
func (k *Caller) Exact(bucket string) bool {
	return k.Replicas() == 1 || k.Cluster.Ring().Exact(bucket)
}

// RunsPrograms reports whether the vnodes accept programs for bucket.
func (k *Caller) RunsPrograms(bucket string) bool {
	return k.Exact(bucket) && k.Cluster.Capability(codec.ProgramCapability) > 0
}

// CheckPrograms says why RunsPrograms is false.
func (k *Caller) CheckPrograms(bucket string) error {
	switch {
	case k.RunsPrograms(bucket):
		return nil
	case k.Exact(bucket):
		return ErrOldMembers
	}
	return ErrQuorumBucket(bucket)
}

// CheckRecent reports if a member lacks version 2 of codec.ProgramCapability.
func (k *Caller) CheckRecent() error {
	if k.Cluster.Capability(codec.ProgramCapability) < 2 {
		return ErrNotRecent
	}
	return nil
}

// NotExact reports that a program did not run, because its bucket has just become a quorum bucket
// or is one whose only replica is down.
func (k *Caller) NotExact(bucket string, err error) bool {
	return err != nil && (Code(err) == wire.NotSupported || k.LeftToFallback(bucket, err))
}

// Run runs a program in its partition: as a query, unless it may write or is a script, which may take long.
func (k *Caller) Run(ctx context.Context, part codec.Part, o kvcall.Options) ([]codec.Reply, error) {
	ctx, cancel := kvcall.Bound(ctx, o.Timeout, k.Timeout())
	defer cancel()
	p := &part.Program
	call := wire.Call{Bucket: part.Bucket, Key: part.Key}
	send := k.Cluster.Query
	// With one replica, a query of several keys could see a part of a concurrent command.
	writes := HasStep(p, engine.Writes)
	if writes || HasStep(p, engine.Script) || k.Replicas() == 1 && (len(p.Steps)+len(p.Watches) > 1 || HasStep(p, engine.PerKey) && len(p.Steps[0]) > 2) {
		call.Body = p.Command()
		call.Quorum = o.W
		send = k.Cluster.Command
	} else {
		call.Body = p.Query()
		call.Quorum = o.R
	}
	if len(call.Body) > maxProgram {
		return nil, wire.Errorf(wire.TooLarge, "the commands for one partition have more than %d MiB: send fewer at a time", maxProgram>>20)
	}
	reply, err := send(ctx, codec.Service, call)
	if err != nil {
		return nil, err
	}
	if err := memory.AccountOf(ctx).Grow(len(reply)); err != nil && !writes { // a write has happened, and must be answered
		return nil, err
	}
	return p.ParseReplies(reply)
}

// maxProgram bounds an encoded program, which must fit a frame.
const maxProgram = codec.MaxValue + 512<<10

// OneStep returns the program of a single command.
func OneStep(step codec.Step) codec.Program { return codec.Program{Steps: []codec.Step{step}} }

// probe is a source without keys. It fails at the first read, and notes the key.
type probe struct {
	now func() time.Time
	key []byte
}

var errProbed = errors.New("the command reads a key")

func (p *probe) Now() time.Time { return p.now() }

func (p *probe) Get(key []byte) (codec.Result, error) {
	p.key = key
	return codec.Result{}, errProbed
}

// Route returns a key by which step is sent to its partition. If step names no valid key, it is
// tried here, because a script may use keys that it does not name. One that uses none has a nil key,
// and its reply.
func Route(cmd *engine.Command, step codec.Step, now func() time.Time) (key []byte, reply codec.Reply, err error) {
	if keys := cmd.Keys(step); len(keys) > 0 && codec.CheckKey(codec.DefaultBucket, keys[0]) == nil && !cmd.Malformed(step) {
		return keys[0], reply, nil
	}
	src := probe{now: now}
	switch res, err := engine.Run(&src, new(OneStep(step))); {
	case src.key != nil:
		return src.key, reply, nil
	case err != nil:
		return nil, reply, err
	case len(res.Keys) > 0:
		return res.Keys[0], reply, nil
	default:
		return nil, res.Replies[0], nil
	}
}

// Colocated reports whether keys are all in one partition.
func (k *Caller) Colocated(bucket string, keys [][]byte) bool {
	for i, r := 1, k.Cluster.Ring(); i < len(keys); i++ {
		if r.Locate(bucket, keys[i]) != r.Locate(bucket, keys[0]) {
			return false
		}
	}
	return true
}

// HasStep reports whether one of p's commands has the flags.
func HasStep(p *codec.Program, f engine.Flags) bool {
	return slices.ContainsFunc(p.Steps, func(s codec.Step) bool { return engine.Lookup(s[0]).Is(f) })
}

// Transact runs parts atomically and returns the replies of each; kv.ErrUnmet if a watched key has changed.
func (k *Caller) Transact(ctx context.Context, parts []codec.Part, o kvcall.Options) ([][]codec.Reply, error) {
	if len(parts) == 1 {
		o.R = wire.QuorumMajority // the leader, even if the bucket's default is to read any replica
		replies, err := k.Run(ctx, parts[0], o)
		return [][]codec.Reply{replies}, err
	}
	ctx, cancel := kvcall.Bound(ctx, o.Timeout, k.Timeout())
	defer cancel()
	return k.Coordinator(o).Run(ctx, parts)
}

// Coordinator returns one for transactions whose writes wait for the quorums of o.
func (k *Caller) Coordinator(o kvcall.Options) *txn.Coordinator {
	c := &txn.Coordinator{
		Ring: k.Cluster.Ring,
		Commands: func(ctx context.Context, calls []wire.Call, each func(int, []byte, error)) {
			for i := range calls {
				calls[i].Quorum = cmp.Or(calls[i].Quorum, o.W)
				calls[i].Primary = cmp.Or(calls[i].Primary, o.PW)
			}
			k.Cluster.Commands(ctx, codec.Service, calls, each)
		},
		Queries: func(ctx context.Context, calls []wire.Call, each func(int, []byte, error)) {
			k.Cluster.Queries(ctx, codec.Service, calls, each)
		},
		Go: func(f func()) { f() },
	}
	if node, ok := k.Cluster.(optional.Spawner); ok {
		c.Go = node.Go
	}
	return c
}

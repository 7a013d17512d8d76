package vnodes

import (
	"context"
	"fmt"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/covering"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// Leader is a vnode that builds state in its fields, such as an index, from its records. It is for exact services
// and those with one replica; in others Lead is never called.
type Leader interface {
	// Lead is called at most once for a vnode value: on the partition's leader or only replica, before the first
	// command, and before the first read for which [Tx.Exact] is true. tx reads all committed records, refuses
	// writes, and has no key. The partition serves nothing else meanwhile, so a Lead that takes seconds
	// fails calls, even in a planned change of leader.
	//
	// ctx remains valid after Lead returns. It is cancelled when this vnode is replaced or closed, or when the replica
	// learns that it no longer leads, by which time another may have taken over. If Lead returns an error, the request
	// fails as unavailable, and the next request calls Lead on a new vnode. If that fails too, the replica lets another one
	// lead, and tries again later. The cluster's status is degraded meanwhile, and a node that has just started is not ready.
	Lead(ctx context.Context, tx *Tx) error
}

// LeadingWorker is a vnode with work of its own, such as polling the targets that its partition owns, or flushing a
// buffer. Its service must be exact: a node refuses to start if the vnode also has Merge, Blind or Exact.
type LeadingWorker interface {
	// WhileLeading runs on its own goroutine for as long as this replica leads its partition, or is its only replica. It
	// needs no request to start. It follows [Leader.Lead], and runs beside the vnode's commands and queries, so guard the
	// fields that it shares with them. It does not run on a standby, on a node that drains, or while its service is paused.
	//
	// It must return when either of two things happens:
	//
	//   - [Leadership.Resigning] is closed, before anything planned ends it. ctx is still valid, and the event waits. Save what
	//     is only in memory now, and return the error if that fails.
	//   - ctx ends. The replica has lost the lead without warning, the node is closed, or the vnode is being replaced, as after
	//     a command that is rolled back; see [Vnode]. The node logs and counts that the vnode's memory is lost.
	//
	// If it returns or panics at another time, the cluster's status warns, and it is called again on the same vnode value,
	// after a pause that grows from 0.1 to 30 seconds. If it has not returned 10 seconds after ctx has ended, it is
	// abandoned, and the next call may begin beside it.
	WhileLeading(ctx context.Context, lead *Leadership) error
}

// Leadership is what one call of [LeadingWorker.WhileLeading] knows of its partition. It is also a typed.Caller, whose
// calls fail once the context of WhileLeading has ended. Its methods are safe for concurrent use.
type Leadership bridge.Leadership

func (l *Leadership) tenure() *bridge.Tenure { return (*bridge.Leadership)(l).Tenure() }

// Partition is the partition that this replica leads.
func (l *Leadership) Partition() ring.Partition { return l.tenure().Partition }

// Owns reports whether a key belongs to the partition. The answer never changes: a resize ends the Leadership.
func (l *Leadership) Owns(bucket string, key []byte) bool {
	return l.Locate(bucket, key) == l.Partition()
}

// Locate returns the partition of a key.
func (l *Leadership) Locate(bucket string, key []byte) ring.Partition {
	return l.tenure().Ring.Locate(bucket, key)
}

// Key returns some key of the partition, in the bucket "". If l sends a command of its own service to that key, it runs on the
// vnode value whose WhileLeading has got l, or not at all: it never reaches a successor. If the command declares a Bucket, use
// [Leadership.KeyIn]. The key is a short text that begins with "partition-", and is another after a resize.
func (l *Leadership) Key() []byte { return []byte(l.tenure().Key) }

// KeyIn is [Leadership.Key] for a bucket. It finds the key by trial, with about as many hashes as there are partitions.
func (l *Leadership) KeyIn(bucket string) []byte {
	return bridge.KeyIn(l.tenure().Ring, l.Partition(), bucket)
}

// Token is a fencing token: it is higher than that of every earlier Leadership that has owned any of the partition's keys,
// also across moves and resizes.
//
// Two calls of WhileLeading for one key do not overlap in a planned change, if the old one returns in time. They may after a
// network cut or a pause of the process, since the old leader learns of its successor late. If that would do harm, send the
// token with each write to another system. Have it keep the highest token that it has seen for a key, and refuse lower ones.
// A token needs all 64 bits, so do not store it as a floating-point number.
func (l *Leadership) Token() uint64 { return l.tenure().Token }

// Resigning returns a channel that is closed before anything planned ends WhileLeading, such as a drain, a stop, a hand-over, a
// move or a resize. The event waits until WhileLeading has returned, for at most Config.TaskGrace, after which its context ends. A
// pause, a purge, a forced change and a change of replicas wait for at most 3 seconds. If the replica still leads afterwards,
// WhileLeading is called again.
//
// The partition serves all calls meanwhile, so WhileLeading can save its memory with a last command. Other callers' commands
// may follow that one, and must then store their data themselves.
//
// The channel is also closed just after the context has ended, so it is enough to wait for the channel.
func (l *Leadership) Resigning() <-chan struct{} { return l.tenure().Resigning }

var errLeadershipEnded = wire.Errorf(wire.Unavailable, "the call was not sent, because its leadership has ended: return from WhileLeading")

// Command is ringcore.Node.Command. It can also call the Internal commands of its own service, for any key.
func (l *Leadership) Command(ctx context.Context, service string, call wire.Call) ([]byte, error) {
	if err := l.ended(); err != nil {
		return nil, err
	}
	reply, err := l.tenure().Caller.Command(ctx, service, call)
	return reply, l.explain(err)
}

// Query is ringcore.Node.Query.
func (l *Leadership) Query(ctx context.Context, service string, call wire.Call) ([]byte, error) {
	if err := l.ended(); err != nil {
		return nil, err
	}
	reply, err := l.tenure().Caller.Query(ctx, service, call)
	return reply, l.explain(err)
}

// Cover is ringcore.Node.Cover.
func (l *Leadership) Cover(ctx context.Context, service string, body []byte, o covering.CoverOptions, emit func(covering.CoverItem) error) (covering.CoverResult, error) {
	if err := l.ended(); err != nil {
		return covering.CoverResult{}, err
	}
	result, err := l.tenure().Caller.Cover(ctx, service, body, o, emit)
	return result, l.explain(err)
}

func (l *Leadership) ended() error {
	if why := l.tenure().Ctx.Err(); why != nil {
		return l.explain(fmt.Errorf("%w: %w", errLeadershipEnded, why))
	}
	return nil
}

// explain adds to a call's error why WhileLeading was interrupted, if it was.
func (l *Leadership) explain(err error) error {
	if err == nil {
		return nil
	}
	if why := l.tenure().Interruption.Load(); why != nil {
		return fmt.Errorf("%w; %w", err, why)
	}
	return err
}

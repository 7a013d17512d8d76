package caller

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/kv/kvcall"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/internal/engine"
)

// UnmetTries is how often a write is tried whose condition others keep breaking.
const UnmetTries = 5

// RunOptimistic runs a command on one key where the vnode cannot: in a quorum bucket, on a fallback, or
// while members run an older version. It reads the key, evaluates the command on this node, and
// writes if the replica has nothing newer. With several replicas, two concurrent ones may both succeed.
func (k *Caller) RunOptimistic(ctx context.Context, bucket string, cmd *engine.Command, step codec.Step, now func() time.Time) (codec.Reply, error) {
	x := optimistic{ctx: ctx, k: k, bucket: bucket, cmd: cmd, now: now}
	return x.run(step)
}

// optimistic is the engine's source for RunOptimistic.
type optimistic struct {
	ctx    context.Context
	k      *Caller
	bucket string
	cmd    *engine.Command
	now    func() time.Time

	seen []byte       // the encoded Result of the key; nil until it is read
	old  codec.Result // seen, decoded
}

func (x *optimistic) Now() time.Time { return x.now() }

func (x *optimistic) Get(key []byte) (_ codec.Result, err error) {
	if x.seen == nil {
		q := codec.QueryGet
		if x.cmd.Is(engine.NoValue) {
			q = codec.QueryStat
		}
		if x.seen, err = x.k.Query(x.ctx, x.bucket, key, q, kvcall.Options{}); err != nil {
			return codec.Result{}, err
		}
	}
	x.old, err = codec.ParseResult(x.seen)
	return x.old, err
}

func (x *optimistic) run(step codec.Step) (codec.Reply, error) {
	p := OneStep(step)
	taken := false
	for try := 0; try < UnmetTries || x.k.Replicas() == 1; try++ { // with one replica, one contender wins each round
		res, err := engine.Run(x, &p)
		if err != nil {
			return codec.Reply{}, err
		}
		done := true
		switch {
		case len(res.Writes) == 0 || taken:
		case res.Writes[0].Deleted:
			taken, err = x.delete(res.Writes[0].Key)
			done = !taken
		default:
			done, err = x.put(&res.Writes[0])
		}
		if done || err != nil {
			return res.Replies[0], err
		}
	}
	return codec.Reply{}, wire.Errorf(wire.Conflict, "others kept writing the key: try again")
}

// delete removes what was read. The only replica tells what it has really removed (taken), and the
// reply is to be computed from that.
func (x *optimistic) delete(key []byte) (taken bool, err error) {
	if x.k.Replicas() == 1 {
		if x.seen, err = x.k.Command(x.ctx, x.bucket, key, &codec.Command{Op: codec.OpTake}, kvcall.Options{}); !x.k.LeftToFallback(x.bucket, err) {
			return true, err
		}
	}
	_, err = x.k.Command(x.ctx, x.bucket, key, &codec.Command{Op: codec.OpDelete, Context: x.old.Context()}, kvcall.Options{})
	return false, err
}

// put stores w unless the replica has a newer version, which the next try then sees.
func (x *optimistic) put(w *codec.Write) (applied bool, err error) {
	reply, err := x.k.Command(x.ctx, x.bucket, w.Key, &codec.Command{
		Op: codec.OpPutIf, Cond: codec.IfUnchanged, Context: x.old.Context(), Expires: w.Expires, Value: w.Value, Hash: w.Hash,
	}, kvcall.Options{})
	if err != nil {
		return false, err
	}
	out, err := codec.ParseOutcome(reply)
	if err == nil && !out.Applied {
		x.seen, err = codec.Resolve([][]byte{x.seen, reply[1:]})
	}
	return out.Applied, err
}

package client

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/kv/kvcall"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Call is a command or query for a custom service.
type Call struct {
	Bucket  string // with Key, selects the partition
	Key     []byte
	Body    []byte        // passed to the vnode unchanged
	Quorum  Quorum        // replicas that must store a command's writes (W), or answer a query (R)
	Primary Quorum        // how many of them must be primaries (the key's own replicas)
	Sloppy  bool          // also count fallbacks, the stand-ins for replicas that are down
	Strict  bool          // do not count fallbacks, even if the bucket is set to sloppy
	Blind   bool          // the command does not read what it replaces, so it may be retried
	Timeout time.Duration // Config.Timeout if zero; the context's deadline also applies
}

// Command runs a command of a service and returns the service's reply. If a reply from a replicated exact (strongly
// consistent) service is lost, the command is retried, and still runs only once. After ErrMaybe, the command may or
// may not have run.
func (c *Client) Command(ctx context.Context, service string, call Call) ([]byte, error) {
	r := request{
		op: wire.OpCommand, service: wire.ServiceID(service), name: service, call: call.encode(),
		safe: call.Blind,
	}
	if call.Blind {
		r.call.Flags |= wire.CallBlind
		r.call.ID = writeID()
	}
	return c.do(ctx, &r, call.Timeout)
}

// Query runs a query of a service and returns the service's reply.
func (c *Client) Query(ctx context.Context, service string, call Call) ([]byte, error) {
	r := request{
		op: wire.OpQuery, service: wire.ServiceID(service), name: service, call: call.encode(),
		safe: true,
	}
	return c.do(ctx, &r, call.Timeout)
}

// Locate returns the partition of a key, in the newest ring that the client has learnt.
func (c *Client) Locate(bucket string, key []byte) ring.Partition {
	return c.view.Load().ring.Locate(bucket, key)
}

func (c *Call) encode() wire.Call {
	return wire.Call{Bucket: c.Bucket, Key: c.Key, Quorum: c.Quorum, Primary: c.Primary, Flags: kvcall.Fallbacks(c.Sloppy, c.Strict), Body: c.Body}
}

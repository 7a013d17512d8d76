package node

import (
	"fmt"

	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/auth"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// newGuard returns the access guard shared by all listeners; nil without certificates.
func (n *Node) newGuard() *auth.Guard {
	if n.cfg.CertsDir == "" {
		return nil
	}
	return &auth.Guard{Users: n.users, AllowPlain: n.cfg.Insecure, Log: n.log}
}

// users returns this node's copy of the cluster's users.
func (n *Node) users() (auth.Users, bool) {
	c := n.core.Load()
	if c == nil {
		return nil, false
	}
	return c.meta.State().Users, true
}

// clientNeed names the operation of a client's request at the node port, and what it
// requires. Operations that are not listed are for nodes only.
func (c *core) clientNeed(r *dataplane.Request) (op string, need auth.Need) {
	switch r.Op {
	case wire.OpPing:
		return "ping", auth.AnyUser()
	case wire.OpCancel:
		return "cancel", auth.AnyUser()
	case wire.OpRing:
		return "ring", auth.AnyUser()
	case wire.OpCommand:
		return "command", c.dataNeed(r, auth.Write)
	case wire.OpQuery, wire.OpAwait:
		return "query", c.dataNeed(r, auth.Read)
	case wire.OpCover:
		return "cover", c.dataNeed(r, auth.Read)
	}
	return fmt.Sprint("operation ", r.Op), auth.Need{}
}

var kvServiceID = wire.ServiceID(codec.Service)

// dataNeed requires role on the data that r touches. Only the key/value service is known to stay
// within a request's bucket, so other services need a grant for the whole service.
func (c *core) dataNeed(r *dataplane.Request, role auth.Role) auth.Need {
	if r.Service != kvServiceID || c.n.cfg.WithoutKV {
		if info, ok := c.vnodes().Service(r.Service); ok {
			return auth.Service(role, info.Name)
		}
		return auth.Service(role, "(unknown)")
	}
	if r.Op == wire.OpCover {
		if req, err := wire.ParseCoverRequest(r.Body); err == nil {
			if cover, err := codec.ParseCover(req.Body); err == nil {
				return auth.Bucket(role, cover.Bucket)
			}
		}
	} else if call, err := wire.ParseCall(r.Body); err == nil {
		if r.Op == wire.OpQuery && isKVPing(call.Body) {
			return auth.AnyUser()
		}
		if codec.OpFeed.Is(call.Body) && call.Flags&wire.CallRestore == 0 {
			role = auth.Read // it changes no key
		}
		return auth.Bucket(role, call.Bucket)
	}
	return auth.Service(role, codec.Service) // malformed
}

func isKVPing(query []byte) bool {
	op, err := codec.ParseQuery(query)
	return err == nil && op == codec.QueryPing
}

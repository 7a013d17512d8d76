package routing

import (
	"strings"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/metadata/ring"
)

// A replica that has the same long value says only that, one that has another says it, and
// short values and nodes of before are asked as ever: each time the newest comes of it.
func TestReadWithDigest(t *testing.T) {
	old, newer := strings.Repeat("old", digestFrom), strings.Repeat("new", digestFrom)
	for _, x := range []struct {
		name          string
		here, there   string // "" for nothing
		newest        string // of the two
		older         ring.NodeID
		digest        bool
		most, atLeast int // bytes of the answer
	}{
		{name: "the same", here: old, there: old, newest: old, digest: true, most: 0},
		{name: "a newer one there", here: old, there: newer, newest: newer, digest: true, atLeast: len(newer), most: 2 * len(newer)},
		{name: "an older one there", here: newer, there: old, newest: newer, digest: true, atLeast: len(old), most: 2 * len(old)},
		{name: "none there", here: old, newest: old, digest: true, most: 100},
		{name: "none here", there: old, newest: old, atLeast: len(old), most: 2 * len(old)},
		{name: "short", here: "old", there: "old", newest: "old", atLeast: 3, most: 200},
		{name: "a node of before", here: old, there: old, newest: old, older: "b", atLeast: len(old), most: 2 * len(old)},
	} {
		t.Run(x.name, func(t *testing.T) {
			bubble.Run(t, func(t *testing.T) {
				c := newFakeCluster(t, 2, abc("a", "b"), "a", "b")
				c.older = x.older
				for node, value := range map[ring.NodeID]string{"a": x.here, "b": x.there} {
					if value != "" {
						c.nodes[node].put(partitionOf("k"), "k", value, uint64(1+strings.Count(value, "new")), false)
					}
				}
				digests, size := 0, 0
				c.meddle = func(_, to ring.NodeID, h wire.Header, body []byte) (wire.Frame, error, bool) {
					if h.Op != wire.OpRead {
						return wire.Frame{}, nil, false
					}
					if h.Flags&wire.FlagDigest != 0 {
						digests++
					}
					var f wire.Frame
					answered := make(chan struct{})
					c.nodes[to].router.Serve(Inbound{Header: h, Body: body, From: "a", To: wire.ReplyFunc(func(code wire.Code, epoch uint64, body []byte) {
						f = wire.Frame{Header: wire.Header{Code: code, Epoch: epoch}, Body: body}
						close(answered)
					})})
					<-answered
					size = len(f.Body)
					return f, nil, true
				}
				if got, err := c.query("a", want(2)); got != x.newest || err != nil {
					t.Errorf("%d bytes, %v", len(got), err)
				}
				if (digests == 1) != x.digest || size < x.atLeast || size > x.most {
					t.Errorf("%d digests, an answer of %d bytes", digests, size)
				}
			})
		})
	}
}

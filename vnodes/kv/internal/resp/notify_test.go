package resp_test

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/kv"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/feed"
	"github.com/ringcore/ringcore/vnodes/kv/internal/resp"
)

type watchOnly struct {
	resp.Store
	kv *kv.KV
}

func (s watchOnly) Watch(ctx context.Context, bucket string) (*feed.Watcher, error) {
	return s.kv.Watch(ctx, bucket, nil, "")
}

func TestSlowSubscriberIsDisconnected(t *testing.T) {
	testenv.Long(t)
	testcluster.Simulate(t, 1, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster) {
		ours, theirs := net.Pipe()
		wait, err := resp.Subscribe(t.Context(), watchOnly{kv: c.Node(0).KV()}, ours)
		c.Must(err)
		for range resp.MaxBacklog / codec.MaxKey {
			c.Put(strings.Repeat("k", codec.MaxKey), "")
		}
		kept := wait() // the watcher ends with its last subscriber
		if _, err := theirs.Read(make([]byte, 1)); !errors.Is(err, io.EOF) || kept {
			t.Errorf("%v, with notifications waiting: %v", err, kept)
		}
	})
}

package resize

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// An export is in the middle of a partition at the switch, and has others yet to ask for. It has each key once.
func TestExportAcrossTheSwitch(t *testing.T) {
	t.Parallel()
	simulate(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster, _ *hooks) {
		const keys = 160
		c.Fill(keys, strings.Repeat("v", 16<<10)) // more than a reader buffers
		var lines []string
		c.Must(c.Node(0).Admin().Export(t.Context(), 0, "", func(line []byte) error {
			if lines = append(lines, string(line)); len(lines) == 3 {
				c.Resize(32)
			}
			return nil
		}))
		for p := 1; p < 8; p++ {
			res, body := c.Request(c.Node(1), http.MethodGet, fmt.Sprint("/v1/export/", p, "?of=8"), "")
			if res.StatusCode != http.StatusOK || !strings.HasSuffix(body, `{"complete":true}`+"\n") {
				t.Fatalf("partition %d: %s %.200s", p, res.Status, body)
			}
			lines = append(lines, body)
		}
		all := strings.Join(lines, "")
		for i := range keys {
			if n := strings.Count(all, `"`+testcluster.Key(i)+`"`); n != 1 {
				t.Fatalf("%s was exported %d times", testcluster.Key(i), n)
			}
		}
	})
}

// A request of a restore that meets the switch fails so that every client sends it again.
func TestRestoreAcrossTheSwitchIsRepeated(t *testing.T) {
	t.Parallel()
	simulate(t, 1, node.Config{}, func(t *testing.T, c *testcluster.Cluster, _ *hooks) {
		c.Put("k", "v")
		n := c.Node(0)
		p := int(n.Locate(testcluster.Bucket, []byte("k")))
		var items []wire.Item
		c.Must(n.Admin().Fold(t.Context(), codec.Service, p, nil, func([]byte) error { return nil }, func(it *wire.Item) error {
			items = append(items, wire.Item{Key: []byte(string(it.Key)), Stamp: it.Stamp, Value: []byte(string(it.Value))})
			return nil
		}))
		_, err := n.Admin().Restore(t.Context(), codec.Service, p, 8, func() (it wire.Item, err error) {
			if len(items) == 0 {
				c.Resize(16)
				return it, io.EOF
			}
			it, items = items[0], items[1:]
			return it, nil
		})
		c.WantError(err, "unavailable", "send the records again")
	})
}

// A slow query of one partition puts the switch off, and costs no pause.
func TestNarrowedQueryOutlastsTheCopy(t *testing.T) {
	t.Parallel()
	simulate(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster, _ *hooks) {
		c.Fill(160, strings.Repeat("v", 16<<10))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		body, items := codec.AppendCover(nil, &codec.Cover{Op: codec.CoverValues, Bucket: testcluster.Bucket, Q: 8, To: 1<<61 - 1}), 0
		cover, err := c.Node(0).Cover(ctx, codec.Service, body, dataplane.CoverOptions{}, func(dataplane.CoverItem) error {
			if items++; items == 1 {
				time.Sleep(time.Second)
				c.BeginResize(16)
				time.Sleep(5 * time.Second)
				s, err := c.Node(1).Admin().Transfers(ctx)
				if r := s.Resize; err != nil || r == nil || r.Tries > 0 || testcluster.Mentions(r.Waits, "a coverage query") != nil {
					t.Errorf("the resize is %+v, %v", r, err)
				}
			}
			return nil
		})
		if err != nil || !cover.Complete || items == 0 {
			t.Errorf("%d items, %+v, %v", items, cover, err)
		}
		c.AwaitResize(16)
	})
}

// Past transfers and repairs are still listed after the switch, and a repair that is under way goes on.
func TestHistoryAndRepairsSurvive(t *testing.T) {
	t.Parallel()
	simulate(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster, h *hooks) {
		c.Fill(50, "v")
		a := c.Node(0).Admin()
		before, err := a.Transfers(t.Context())
		c.Must(err)
		_, err = a.Repair(t.Context(), admin.RepairRequest{Partition: new(3)})
		c.Must(err)
		time.Sleep(time.Second)
		h.once(wire.ResizeSwitch, func(n *node.Node) bool { return n == c.Node(0) }, func(n *node.Node) error {
			n.Parts().Vnodes.Repair("under way", []ring.Partition{1, 2})
			return nil
		})
		c.Resize(16)
		testcluster.Eventually(t, "both repairs have ended", func() error {
			all, err := a.Repairs(t.Context())
			if r := all.Repairs; err != nil || len(r) != 2 || r[0].Ended == nil || r[0].Done != 4 || r[0].Failed > 0 || r[1].Done != 1 {
				return fmt.Errorf("%+v, %v", r, err)
			}
			return nil
		})
		after, err := a.Transfers(t.Context())
		c.Must(errors.Join(err, testcluster.Mentions(after.Ended, before.Ended[0].Session)))
	})
}

// switching begins a resize to 16 partitions, and returns when n knows of the switch. Its new vnodes serve 300 ms later.
func switching(c *testcluster.Cluster, h *hooks, n *node.Node) {
	known := make(chan struct{})
	h.once(wire.ResizeSwitch, func(at *node.Node) bool { return at == n }, func(*node.Node) error {
		close(known)
		time.Sleep(300 * time.Millisecond)
		return nil
	})
	c.BeginResize(16)
	<-known
}

// A repair is asked for while a node still has its former vnodes: the one that is asked, or another.
func TestRepairAtTheSwitch(t *testing.T) {
	t.Parallel()
	for late := range 2 {
		simulate(t, 2, node.Config{}, func(t *testing.T, c *testcluster.Cluster, h *hooks) {
			c.Fill(20, "v")
			a := c.Node(0).Admin()
			switching(c, h, c.Node(late))
			started, err := a.Repair(t.Context(), admin.RepairRequest{})
			if err != nil || started.Partitions != 16 {
				t.Fatalf("%+v, %v", started, err)
			}
			testcluster.Eventually(t, "each partition is compared once", func() error {
				all, err := a.Repairs(t.Context())
				done := 0
				for _, r := range all.Repairs {
					if r.Ended != nil {
						done += r.Done - r.Failed
					}
				}
				if done != 16 {
					return fmt.Errorf("%+v, %v", all.Repairs, err)
				}
				return nil
			})
		})
	}
}

// An export and a restore count the new partitions while the node still has its former vnodes.
func TestExportAndRestoreAtTheSwitch(t *testing.T) {
	t.Parallel()
	simulate(t, 1, node.Config{}, func(t *testing.T, c *testcluster.Cluster, h *hooks) {
		n := c.Node(0)
		switching(c, h, n)
		var export sync.WaitGroup
		defer export.Wait()
		export.Go(func() {
			if res, body := c.Request(n, http.MethodGet, "/v1/export/15?of=16", ""); res.StatusCode != http.StatusOK {
				t.Errorf("export: %s %s", res.Status, body)
			}
		})
		p, end := ring.Locate(ring.HashKey(testcluster.Bucket, []byte("k")), 8), error(nil)
		_, err := n.Admin().Restore(t.Context(), codec.Service, int(p), 8, func() (wire.Item, error) {
			defer func() { end = io.EOF }()
			return wire.Item{Key: codec.RecordKey(testcluster.Bucket, []byte("k")), Value: []byte("\x00v")}, end
		})
		if err != nil {
			t.Errorf("restore: %v", err)
		}
	})
}

package applications

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/services/keyview"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// keyShape is how much a key stores. Size counts characters of three bytes, in the state and in each entry.
type keyShape struct{ Maps, Entries, Size int }

var keyFill = typed.Command[keyShape, bool]{Service: "boxes", Name: "fill"}

func onKeyFill(tx *ringcore.Tx, shape keyShape) (bool, error) {
	value := []byte(strings.Repeat("€", shape.Size))
	tx.Put(tx.Key(), value)
	for m := range shape.Maps {
		for e := range shape.Entries {
			tx.Map(fmt.Sprint("m", m)).Put([]byte{0xff, byte(e)}, value)
		}
	}
	return true, nil
}

// wantKeyView follows all cursors of a key. It must find each entry, in answers of a bounded size.
func wantKeyView(t *testing.T, c *testcluster.Cluster, key string, shape keyShape) {
	t.Helper()
	seen := make(map[string]bool)
	for cursor, more := "", true; more; more = cursor != "" {
		var view keyview.StoredKey
		_, body := c.Request(c.Node(0), "GET", "/v1/state/boxes?key="+key+"&cursor="+cursor, "")
		c.Must(json.Unmarshal([]byte(body), &view))
		if s := view.State; s == nil || s.Size != 3*shape.Size || s.Encoding != "" || len(s.Data) > keyview.MaxState {
			t.Fatalf("%s has the wrong state: %.300s", key, body)
		}
		if len(body) > keyview.MaxBytes+keyview.MaxState || len(view.Maps) > keyview.MaxMaps {
			t.Fatalf("%s: %d maps in %d bytes", key, len(view.Maps), len(body))
		}
		cursor = view.Next
		for _, m := range view.Maps {
			for _, e := range m.Entries {
				seen[m.Name.Data+"/"+e.Key.Data] = true
			}
			if m.Next != "" {
				cursor = m.Next
				break
			}
		}
	}
	if len(seen) != shape.Maps*shape.Entries {
		t.Errorf("%s shows %d entries, and has %+v", key, len(seen), shape)
	}
}

func TestKeyView(t *testing.T) {
	shapes := map[string]keyShape{"many": {40, 1, 1}, "long": {2, 45, 1}, "heavy": {5, 20, 1500}, "large": {1, 1, 30000}}
	for _, nodes := range []int{1, 3} {
		cfg := node.Config{Partitions: 8, Replicas: nodes, Services: []ringcore.Service{typed.Service("boxes", keyFill.By(onKeyFill))}}
		testcluster.Simulate(t, nodes, cfg, func(t *testing.T, c *testcluster.Cluster) {
			for key, shape := range shapes {
				_, err := keyFill.Once("its reply is in a hidden map").Do(t.Context(), c.Node(0), key, shape)
				c.Must(err)
				wantKeyView(t, c, key, shape)
			}
			answers := func(path, words string) {
				testcluster.Eventually(t, path, func() error {
					_, body := c.Request(c.Node(0), "GET", "/v1/state/"+path, "")
					return testcluster.Mentions(body, words)
				})
			}
			answers("boxes?key=none", `{"maps":[]}`)
			answers("boxes", "bad_request")
			answers("boxes?key=long&cursor=!", "is no cursor")
			answers("kv?key=long", "not exact")
			answers("foxes?key=long", "no service")
			last := c.Node(nodes - 1)
			c.Kill(last)
			if nodes > 1 {
				answers("boxes?key=long", `"m1"`)
			}
			c.Restart(last, func(s *testcluster.Spec) { s.Hold = map[string]int{keyview.Capability: 0} })
			answers("boxes?key=long", "finish the upgrade")
		})
	}
}

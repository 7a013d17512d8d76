package main

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testenv"
)

// wiped is a cluster of three, in which n2 loses its records.
type wiped struct {
	t       *testing.T
	nodes   []*process
	keys    int
	written time.Time
	records map[string]replica // by key, as they were before
}

// replica is what a node holds of a key.
type replica struct {
	partition      int
	version, value string
}

// held is what each node holds of a key, by its name.
func (w *wiped) held(key string) map[string]replica {
	w.t.Helper()
	var view admin.ExplainView
	if err := w.nodes[0].get("/v1/explain?bucket=b&key="+key, &view); err != nil {
		w.t.Fatal(err)
	}
	all := make(map[string]replica)
	for _, c := range view.Copies {
		switch {
		case c.Error != "":
			w.t.Fatalf("%s at %s: %s", key, c.Node, c.Error)
		case c.Found && len(c.Values) == 1:
			all[c.Node] = replica{view.Partition, c.Version, c.Values[0].Preview}
		}
	}
	return all
}

// write writes all records to all replicas, each with a value of its own.
func (w *wiped) write() {
	w.t.Helper()
	c, err := client.Open(w.t.Context(), client.Config{Addrs: []string{w.nodes[0].addr}})
	if err != nil {
		w.t.Fatal(err)
	}
	defer c.Close() //nolint:errcheck // every put was answered
	w.records = make(map[string]replica)
	for i := range w.keys {
		key, value := fmt.Sprint("key", i), fmt.Sprint("value", i)
		if err := c.Put(w.t.Context(), "b", []byte(key), []byte(value), client.WriteOptions{W: client.All}); err != nil {
			w.t.Fatal(err)
		}
		r := w.held(key)["n1"]
		if r.value != value {
			w.t.Fatalf("n1 holds %+v of %s", r, key)
		}
		w.records[key] = r
	}
	w.written = time.Now()
}

// check compares what each node holds of every key with what was written. n2 has those of
// the partitions that were repaired, and no others; how many there are is returned.
func (w *wiped) check(repaired func(partition int) bool) (back int) {
	w.t.Helper()
	for key, was := range w.records {
		now := w.held(key)
		want := replica{}
		if repaired(was.partition) {
			want = was
			back++
		}
		if now["n1"] != was || now["n3"] != was || now["n2"] != want {
			w.t.Fatalf("%s was %+v; now %+v, with n2 repaired: %t", key, was, now, want == was)
		}
	}
	return back
}

// repair runs a repair to its end and returns how many records it has moved.
func (w *wiped) repair(args ...string) (moved int) {
	w.t.Helper()
	var runs []admin.RepairView
	out := w.nodes[2].ok(append([]string{"repair", "--wait", "-o", "json"}, args...)...)
	if err := json.Unmarshal([]byte(out), &runs); err != nil {
		w.t.Fatal(err)
	}
	for _, r := range runs {
		moved += int(r.Sent + r.Received)
	}
	return moved
}

// A node has lost all its records and does not notice, and nodes compare nothing by themselves.
// A repair of one partition brings back every record of that one, as it was, and no other; a repair
// of the node the rest. The other replicas have all of theirs throughout.
func TestRepairRestoresAWipedNode(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	const partitions, one = 8, 5
	never := []string{"--compare-every", "-1s"}
	n1 := startProcess(t, "n1", append(never, "--partitions", fmt.Sprint(partitions))...)
	n2 := startProcess(t, "n2", append(never, "--join", n1.addr)...)
	n3 := startProcess(t, "n3", append(never, "--join", n1.addr)...)
	settle(t, n1, n2, n3)
	w := &wiped{t: t, nodes: []*process{n1, n2, n3}, keys: 200}
	w.write()
	w.check(func(int) bool { return true })
	n2.stop()
	if err := forgetFiles(n2.vnodeDir()); err != nil {
		t.Fatal(err)
	}
	n2.restart()
	settle(t, n1, n2, n3)
	w.check(func(int) bool { return false })
	until(t, "what was written is surely not on its way", func() error {
		if age := time.Since(w.written); age < 6*time.Second {
			return fmt.Errorf("it is %v old", age)
		}
		return nil
	})
	moved := w.repair("--partition", fmt.Sprint(one))
	if back := w.check(func(p int) bool { return p == one }); moved != back || back == 0 {
		t.Errorf("a repair of partition %d moved %d records; it has %d", one, moved, back)
	}
	if rest := w.repair("--node", "n2"); moved+rest != w.keys {
		t.Errorf("repairs moved %d and %d records of %d", moved, rest, w.keys)
	}
	w.check(func(int) bool { return true })
}

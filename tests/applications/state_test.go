package applications

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

type stateCount struct{ N int }

// StoredAs stores version 3. Version 1 was a number, and version 2 as many letters.
func (stateCount) StoredAs() typed.Codec {
	return typed.Versioned(3,
		typed.Upgrade(func(n int) (string, error) { return strings.Repeat("i", n), nil }),
		typed.Upgrade(func(s string) (stateCount, error) { return stateCount{len(s)}, nil }))
}

var stateAdd = typed.Update(func(_ *ringcore.Tx, s *stateCount, n int) (int, error) {
	s.N += n
	if s.N < 0 {
		return 0, errors.New("below zero")
	}
	return s.N, nil
})

var stateRead = typed.Read(func(_ *ringcore.Tx, s stateCount, _ struct{}) (int, error) { return s.N, nil })

// stateSteps is an Update that takes the steps it is given, and tells what each has returned.
var stateSteps = typed.Update(func(tx *ringcore.Tx, s *stateCount, steps string) (said string, _ error) {
	for step := range strings.FieldsSeq(steps) {
		switch step {
		case "new":
			said += fmt.Sprint(typed.IsNew(tx))
		case "count":
			s.N++
		case "add":
			_, _ = stateAdd(tx, 10)
		case "overdraw":
			_, _ = stateAdd(tx, -100)
		case "read":
			n, _ := stateRead(tx, struct{}{})
			said += fmt.Sprint(n)
		case "delete":
			tx.Delete(tx.Key())
		case "fail":
			return "", errors.New("failed")
		}
	}
	return said, nil
})

func TestUpdateStoresWhatHasChanged(t *testing.T) {
	var (
		plant = typed.Command[string, bool]{Service: "counts", Name: "plant"}
		steps = typed.Command[string, string]{Service: "counts", Name: "steps"}
		raw   = typed.Query[struct{}, ringcore.Record]{Service: "counts", Name: "raw"}
		get   = typed.Query[struct{}, int]{Service: "counts", Name: "get"}
	)
	service := typed.Service("counts", steps.By(stateSteps), get.By(stateRead),
		plant.By(func(tx *ringcore.Tx, value string) (bool, error) {
			if value != "" {
				tx.Put(tx.Key(), []byte(value))
			}
			return true, nil
		}),
		raw.By(func(tx *ringcore.Tx, _ struct{}) (ringcore.Record, error) {
			r, _ := tx.Record(tx.Key())
			return r, nil
		}))
	cfg := node.Config{Partitions: 8, Storage: "memory", Services: []ringcore.Service{service}}
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		for i, story := range []struct{ before, steps, said, after string }{
			{"", "new", "true", ""},
			{"", "count new", "true", `v3:{"N":1}`},
			{"", "count fail", "failed", ""},
			{`v3:{"N":1}`, "new", "false", `v3:{"N":1}`},
			{`v3:{"N":1}`, "count add overdraw count read", "13", `v3:{"N":13}`},
			{`v3:{"N":1}`, "count delete", "", ""},
			{`v3:{"N":1,"Later":2}`, "count", "", `v3:{"N":2,"Later":2}`},
			{`4`, "read", "4", `4`},
			{`4`, "count", "", `v3:{"N":5}`},
			{`v2:"ii"`, "count", "", `v3:{"N":3}`},
			{`v2:2`, "count", "from version 2", `v2:2`},
			{`v4:{}`, "count", "not_supported", `v4:{}`},
		} {
			key := testcluster.Key(i)
			_, err := plant.Do(t.Context(), c.Node(0), key, story.before)
			c.Must(err)
			before, _ := raw.Do(t.Context(), c.Node(0), key, struct{}{})
			said, err := steps.Do(t.Context(), c.Node(0), key, story.steps)
			after, _ := raw.Do(t.Context(), c.Node(0), key, struct{}{})
			written := after.Stamp != before.Stamp
			if !strings.Contains(fmt.Sprint(said, err), story.said) || string(after.Value) != story.after || written != (story.before != story.after) {
				t.Errorf("%+v: said %q, %v, and left %s; written: %t", story, said, err, after.Value, written)
			}
			_, err = get.Do(t.Context(), c.Node(0), key, struct{}{})
			if errors.Is(err, ringcore.ErrNotFound) != (story.after == "") {
				t.Errorf("%+v: a read gives %v", story, err)
			}
		}
	})
}

func TestRenamedCommandKeepsItsCalls(t *testing.T) {
	var (
		add   = typed.Command[int, int]{Service: "counts", Name: "add"}
		raise = typed.Command[int, int]{Service: "counts", Name: "raise"}
		later = typed.Command[int, int]{Service: "counts", Name: "later"}
	)
	first := typed.Service("counts", add.By(stateAdd), later.By(func(tx *ringcore.Tx, n int) (int, error) {
		return 0, add.At(tx, "add", tx.Now().Add(20*time.Second), n)
	}))
	second := typed.Service("counts", raise.By(stateAdd).Formerly("add"), typed.Capability("counts.raise"))
	testcluster.Simulate(t, 1, node.Config{Partitions: 8, Services: []ringcore.Service{first}}, func(t *testing.T, c *testcluster.Cluster) {
		want := func(command typed.Command[int, int], n, sum int) {
			t.Helper()
			if got, err := command.Do(t.Context(), c.Node(0), "ann", n); got != sum || err != nil {
				t.Fatalf("%s %d: got %d, %v; want %d", command.Name, n, got, err, sum)
			}
		}
		deploy := func(s ringcore.Service, hold map[string]int, capability int) {
			t.Helper()
			n := c.Node(0)
			c.Stop(n)
			n = c.Restart(n, testcluster.Services(s), func(s *testcluster.Spec) { s.Hold = hold })
			time.Sleep(3 * time.Second)
			if got := n.Capability("counts.raise"); got != capability {
				t.Fatalf("the capability is %d, want %d", got, capability)
			}
		}
		want(add.Once("a"), 1, 1)
		want(later, 10, 0)
		deploy(second, nil, 1)
		want(raise.Once("a"), 1, 1)
		want(add.Once("b"), 1, 2)
		time.Sleep(20 * time.Second)
		if _, body := c.Request(c.Node(0), http.MethodPost, "/v1/services/counts/add/ann", "1"); strings.TrimSpace(body) != "13" {
			t.Errorf("the former name over HTTP: %s", body)
		}
		deploy(second, map[string]int{"counts.raise": 0}, 0)
		deploy(first, nil, 0)
		want(add.Once("b"), 1, 2)
	})
}

func TestServiceRefusesMisplacedMethods(t *testing.T) {
	add := typed.Command[int, int]{Service: "counts", Name: "add"}.By(stateAdd)
	for want, other := range map[string]typed.Method{
		"twice":           add,
		`Service "sums"`:  typed.Command[int, int]{Service: "sums", Name: "sum"}.By(stateAdd),
		"Blind":           typed.Command[int, int]{Service: "counts", Name: "set", Blind: true}.By(stateAdd),
		`formerly "add"`:  typed.Command[int, int]{Service: "counts", Name: "raise"}.By(stateAdd).Formerly("add"),
		"remove Formerly": typed.Map[int]{Name: "log"}.Declare().Formerly("journal"),
	} {
		refusal := typed.Service("counts", add, other).New(0).(typed.Methods).CheckMethods()
		if err := testcluster.Mentions(refusal, want); err != nil {
			t.Error(err)
		}
	}
}

// Maps are stored by the length of their keys first, and a coverage query must have them in key order.
func TestMapOwnersComeInKeyOrder(t *testing.T) {
	put := typed.Command[struct{}, bool]{Service: "owners", Name: "put"}
	methods := typed.Methods{put.By(func(tx *ringcore.Tx, _ struct{}) (bool, error) {
		tx.Map("a").Put(nil, nil)
		tx.Map("b").Put(nil, nil)
		return true, nil
	})}
	var keys []string
	for _, first := range []string{"\x00", "a", "ab", "b", "\xff"} {
		for _, n := range []int{1, 2, 126, 127, 255, 300} {
			keys = append(keys, first+strings.Repeat("\x00", n), first+strings.Repeat("\xff", n))
		}
	}
	slices.Sort(keys)
	cfg := node.Config{Partitions: 8, Storage: "memory", Services: []ringcore.Service{testcluster.Service("owners", 0, stateOwners{methods})}}
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		for _, key := range keys {
			_, err := put.Do(t.Context(), c.Node(0), key, struct{}{})
			c.Must(err)
		}
		for i, from := range keys {
			var got []string
			last := make(map[ringcore.Partition]string)
			_, err := c.Node(0).Cover(t.Context(), "owners", []byte(from), ringcore.CoverOptions{}, func(it ringcore.CoverItem) error {
				key := string(it.Item.Key)
				if key <= last[it.Partition] {
					return fmt.Errorf("%q comes after %q", key, last[it.Partition])
				}
				last[it.Partition] = key
				got = append(got, key)
				return nil
			})
			slices.Sort(got)
			if err != nil || !slices.Equal(got, keys[i:]) {
				t.Fatalf("from %q: %d keys of %d, %v", from, len(got), len(keys)-i, err)
			}
		}
	})
}

// stateOwners lists the keys with maps, from the one in the request on.
type stateOwners struct{ typed.Methods }

func (stateOwners) Cover(tx *ringcore.Tx, from []byte, emit func(ringcore.Item) error) error {
	for _, key := range tx.MapOwners("", from) {
		if err := emit(ringcore.Item{Key: key}); err != nil {
			return err
		}
	}
	return nil
}

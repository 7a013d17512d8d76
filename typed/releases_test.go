package typed_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
)

// guest is a stored value as the older of two releases knows it.
type guest struct {
	Visits int
	Stays  []struct{ Nights int } `json:",omitempty"`
}

var (
	guests  typed.Records[guest]
	waiting = typed.Map[guest]{Name: "waiting"}
	seated  = typed.Map[guest]{Name: "seated"}

	// plant and inspect stand for the newer release. They use the key's record, and its entry "e" of waiting.
	plant   = typed.Command[string, bool]{Service: "hotel", Name: "plant"}
	inspect = typed.Query[struct{}, [2]string]{Service: "hotel", Name: "inspect"}
	// act runs the function that its key names.
	act    = typed.Command[struct{}, bool]{Service: "hotel", Name: "act"}
	visits = typed.Cover[struct{}, int]{Service: "hotel", Name: "visits"}
	sum    = typed.Aggregate[struct{}, int]{Service: "hotel", Name: "sum", Reduce: typed.Sum[int]}
)

type actions map[string]func(*ringcore.Tx) error

func hotelMethods(all actions) typed.Methods {
	visitsOf := func(_ struct{}, _ []byte, r ringcore.Record) (int, bool, error) {
		g, err := guests.Parse(r.Value)
		return g.Visits, true, err
	}
	return typed.Methods{
		plant.By(func(tx *ringcore.Tx, value string) (bool, error) {
			tx.Put(tx.Key(), []byte(value))
			tx.Map(waiting.Name).Put([]byte("e"), []byte(value))
			return true, nil
		}),
		inspect.By(func(tx *ringcore.Tx, _ struct{}) ([2]string, error) {
			record, _ := tx.Get(tx.Key())
			entry, _ := tx.Map(waiting.Name).Get([]byte("e"))
			return [2]string{string(record), string(entry)}, nil
		}),
		act.By(func(tx *ringcore.Tx, _ struct{}) (bool, error) { return true, all[string(tx.Key())](tx) }),
		visits.By(visitsOf), sum.By(visitsOf),
	}
}

func hotel(v ringcore.Vnode) ringcore.Config {
	return with(ringcore.Service{Name: "hotel", New: func(ringcore.Partition) ringcore.Vnode { return v }})
}

// visit is the usual command: it reads a record and an entry, changes them and stores them.
func visit(tx *ringcore.Tx, change func(*guest)) error {
	record, _, recordErr := guests.Get(tx, tx.Key())
	entry, _, entryErr := waiting.Get(tx, "e")
	if err := errors.Join(recordErr, entryErr); err != nil {
		return err
	}
	change(&record)
	change(&entry)
	return putBoth(tx, record, entry)
}

func count(g *guest) { g.Visits++ }

func putBoth(tx *ringcore.Tx, record, entry guest) error {
	return errors.Join(guests.Put(tx, tx.Key(), record), waiting.Put(tx, "e", entry))
}

func page(c *ringcoretest.Cluster, path string) []byte {
	res := must(c.HTTPClient().Get("http://" + c.Node(0).Info().HTTPAddr + path))
	defer res.Body.Close()
	return must(io.ReadAll(res.Body))
}

func warnings(t *testing.T, c *ringcoretest.Cluster) []string {
	var status struct{ Warnings []string }
	if err := json.Unmarshal(page(c, "/v1/cluster/status"), &status); err != nil {
		t.Fatal(err)
	}
	return status.Warnings
}

// wantWarning fails unless one warning of the status has all the words.
func wantWarning(t *testing.T, c *ringcoretest.Cluster, words ...string) {
	t.Helper()
	all := warnings(t, c)
	if !slices.ContainsFunc(all, func(w string) bool { return hasAll(w, words...) }) {
		t.Errorf("no warning has %q: %q", words, all)
	}
}

func hasAll(text string, words ...string) bool {
	return !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(text, word) })
}

func TestOlderReleaseKeepsNewerFields(t *testing.T) {
	t.Parallel()
	const stored, kept, fresh = `{"Visits":1,"Credit":500}`, `{"Visits":2,"Credit":500}`, `{"Visits":2}`
	two := guest{Visits: 2}
	all := actions{
		"get": func(tx *ringcore.Tx) error { return visit(tx, count) },
		"twice": func(tx *ringcore.Tx) error {
			return errors.Join(visit(tx, func(*guest) {}), putBoth(tx, two, two))
		},
		"scan": func(tx *ringcore.Tx) error {
			value, _ := tx.Get(tx.Key())
			record, err := guests.Parse(value)
			count(&record)
			for _, entry := range waiting.Ascend(tx, "", "") {
				count(&entry)
				err = errors.Join(err, putBoth(tx, record, entry))
			}
			return err
		},
		"unread": func(tx *ringcore.Tx) error { return putBoth(tx, two, two) },
		"deleted": func(tx *ringcore.Tx) error {
			err := visit(tx, count)
			tx.Delete(tx.Key())
			return errors.Join(err, waiting.Delete(tx, "e"), putBoth(tx, two, two))
		},
	}
	ringcoretest.Simulate(t, 1, hotel(hotelMethods(all)), func(t *testing.T, c *ringcoretest.Cluster) {
		check := func(key, want string) {
			must(plant.Do(t.Context(), c.Node(0), key, stored))
			must(act.Do(t.Context(), c.Node(0), key, struct{}{}))
			if got := must(inspect.Do(t.Context(), c.Node(0), key, struct{}{})); got != [2]string{want, want} {
				t.Errorf("%s: record and entry are %s, want %s", key, got, want)
			}
		}
		for key, want := range map[string]string{"get": kept, "twice": kept, "scan": kept, "deleted": fresh} {
			check(key, want)
		}
		if got := warnings(t, c); len(got) > 0 {
			t.Errorf("nothing was lost, and status warns: %q", got)
		}
		check("unread", fresh)
		wantWarning(t, c, `"unread"`, "Credit", "field_replaced")
	})
}

// caching reads its records once, and afterwards only writes.
type caching struct {
	typed.Methods
	cache map[string]guest
}

func (v *caching) Lead(_ context.Context, tx *ringcore.Tx) (err error) {
	tx.Ascend(nil, func(key []byte, r ringcore.Record) bool {
		v.cache[string(key)], err = guests.Parse(r.Value)
		return err == nil
	})
	return err
}

func TestValueFromAVnodesFieldsKeepsNewerFields(t *testing.T) {
	t.Parallel()
	cfg := with(ringcore.Service{Name: "hotel", New: func(ringcore.Partition) ringcore.Vnode {
		v := &caching{cache: map[string]guest{}}
		v.Methods = hotelMethods(actions{"ann": func(tx *ringcore.Tx) error {
			return guests.Put(tx, tx.Key(), guest{Visits: v.cache["ann"].Visits + 1})
		}})
		return v
	}})
	ringcoretest.Simulate(t, 1, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		must(plant.Do(t.Context(), c.Node(0), "ann", `{"Visits":1,"Credit":500}`))
		n := c.Restart(c.Node(0))
		must(act.Do(t.Context(), n, "ann", struct{}{}))
		if got := must(inspect.Do(t.Context(), n, "ann", struct{}{}))[0]; got != `{"Visits":2,"Credit":500}` {
			t.Errorf("the record is %s", got)
		}
	})
}

func TestStatusNamesFieldsThatCannotBeKept(t *testing.T) {
	t.Parallel()
	all := actions{
		"ann": func(tx *ringcore.Tx) error { return visit(tx, func(g *guest) { g.Stays[0].Nights++ }) },
		"bob": func(tx *ringcore.Tx) error {
			g, _, err := waiting.Get(tx, "e")
			count(&g)
			return errors.Join(err, seated.Put(tx, "e", g), waiting.Delete(tx, "e"))
		},
		"carl": func(tx *ringcore.Tx) error {
			tx.Put(tx.Key(), must(gobs{}.Marshal(struct{ Visits, Points int }{1, 500})))
			inGob := typed.Records[guest]{Codec: gobs{}}
			g, _, err := inGob.Get(tx, tx.Key())
			return errors.Join(err, inGob.Put(tx, tx.Key(), g))
		},
	}
	ringcoretest.Simulate(t, 1, hotel(hotelMethods(all)), func(t *testing.T, c *ringcoretest.Cluster) {
		must(plant.Do(t.Context(), c.Node(0), "ann", `{"Stays":[{"Nights":1,"Room":7}]}`))
		must(plant.Do(t.Context(), c.Node(0), "bob", `{"Credit":500}`))
		for key := range all {
			if _, err := act.Do(t.Context(), c.Node(0), key, struct{}{}); (err == nil) != (key == "bob") { // a move is only suspected
				t.Errorf("%s: %v", key, err)
			}
		}
		wantWarning(t, c, "service hotel", `"ann"`, "Stays[].Room", "would lose")
		wantWarning(t, c, "service hotel", `"bob"`, "Credit", "another key")
		wantWarning(t, c, "service hotel", `"carl"`, "Points", "would lose")
		if want := `ringcore_service_warnings_total{kind="field_at_risk",service="hotel"} 2`; !hasAll(string(page(c, "/metrics")), want) {
			t.Errorf("the metrics lack %s", want)
		}
	})
	ringcoretest.Simulate(t, 1, hotel(hotelMethods(all)), func(t *testing.T, c *ringcoretest.Cluster) {
		onlyWarn(t, c)
		must(plant.Do(t.Context(), c.Node(0), "ann", `{"Stays":[{"Nights":1,"Room":7}]}`))
		must(plant.Do(t.Context(), c.Node(0), "bob", `{"Credit":500}`))
		for key := range all {
			must(act.Do(t.Context(), c.Node(0), key, struct{}{}))
		}
		wantWarning(t, c, "service hotel", `"ann"`, "Stays[].Room", "lost")
		wantWarning(t, c, "service hotel", `"bob"`, "Credit", "another key")
		wantWarning(t, c, "service hotel", `"carl"`, "Points", "lost")
		if want := `ringcore_service_warnings_total{kind="field_lost",service="hotel"} 3`; !hasAll(string(page(c, "/metrics")), want) {
			t.Errorf("the metrics lack %s", want)
		}
	})
}

// onlyWarn gives the hotel the setting of a service that comes from release 5.
func onlyWarn(t *testing.T, c *ringcoretest.Cluster) {
	t.Helper()
	change := strings.NewReader(`{"service":"hotel","unknown_fields":"warn","commit":true}`)
	res := must(c.HTTPClient().Post("http://"+c.Node(0).Info().HTTPAddr+"/v1/cluster/set", "application/json", change))
	defer res.Body.Close()
	if answer := string(must(io.ReadAll(res.Body))); !hasAll(answer, "committed") {
		t.Fatal(answer)
	}
}

func TestShorterArrayWarns(t *testing.T) {
	t.Parallel()
	type podium struct{ Places [2]int }
	all := actions{"ann": storing(podium{[2]int{2, 1}})}
	ringcoretest.Simulate(t, 1, hotel(hotelMethods(all)), func(t *testing.T, c *ringcoretest.Cluster) {
		onlyWarn(t, c)
		must(plant.Do(t.Context(), c.Node(0), "ann", `{"Places":[1,2,3]}`))
		must(act.Do(t.Context(), c.Node(0), "ann", struct{}{}))
		wantWarning(t, c, "Places[2:]", "lost")
	})
}

func TestMergeKeepsNewerFields(t *testing.T) {
	type peak struct{ Low, High int }
	v := typed.Mergeable[peak]{Merge: func(a, b peak) peak { return peak{max(a.Low, b.Low), max(a.High, b.High)} }}.Vnode()
	for _, tt := range []struct{ older, newer, want string }{
		{`{"Low":1,"High":0,"A":1}`, `{"Low":0,"High":1,"B":2}`, `{"Low":1,"High":1,"A":1,"B":2}`},
		{`{"Low":1,"High":1,"A":9}`, `{"Low":1,"A":2,"High":1}`, `{"Low":1,"A":2,"High":1}`},
		{`{"Low":2,"High":2,"A":1}`, `{"Low":1,"High":1,"A":2}`, `{"Low":2,"High":2,"A":1}`}, // A goes with the version that wins
		{`{"Low":1,"High":1,"A":1}`, `{"Low":2,"High":1}`, `{"Low":2,"High":1,"A":1}`},
	} {
		older := ringcore.Record{Stamp: ringcore.Stamp{Time: 1}, Value: []byte(tt.older)}
		newer := ringcore.Record{Stamp: ringcore.Stamp{Time: 2}, Value: []byte(tt.newer)}
		merged := v.Merge(nil, older, newer)
		for _, got := range []ringcore.Record{merged, v.Merge(nil, newer, older), v.Merge(nil, merged, older), v.Merge(nil, newer, merged)} {
			if string(got.Value) != tt.want {
				t.Errorf("%s and %s merge to %s, want %s", tt.older, tt.newer, got.Value, tt.want)
			}
		}
	}
}

func TestChangedFieldTypeIsNoOutage(t *testing.T) {
	t.Parallel()
	all := actions{"ann": func(tx *ringcore.Tx) error {
		_, _, err := guests.Get(tx, tx.Key())
		return err
	}}
	ringcoretest.Simulate(t, 1, hotel(hotelMethods(all)), func(t *testing.T, c *ringcoretest.Cluster) {
		ctx, n := t.Context(), c.Node(0)
		must(plant.Do(ctx, n, "ann", `{"Visits":"many"}`))
		_, listed := visits.All(ctx, n, struct{}{})
		_, summed := sum.Do(ctx, n, struct{}{})
		_, acted := act.Do(ctx, n, "ann", struct{}{})
		for _, err := range []error{listed, summed, acted} {
			if err == nil || errors.Is(err, ringcore.ErrUnavailable) || !hasAll(err.Error(), `"ann"`, "guest.Visits") {
				t.Errorf("got %v, want the key and the decoding error", err)
			}
		}
		wantWarning(t, c, "service hotel", `"ann"`, "guest.Visits")
	})
}

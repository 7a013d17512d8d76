package typed_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
)

// cachedSum has a cache without a tag.
type cachedSum struct{ N, double int }

func TestCacheIsLeftOutWithAWarning(t *testing.T) {
	t.Parallel()
	type embedding struct {
		N int
		purse
	}
	sum := cachedSum{1, 2}
	keep := typed.Command[cachedSum, bool]{Service: "hotel", Name: "keep"}
	for name, tt := range map[string]struct {
		write func(*ringcore.Tx) error
		field string
	}{
		"state":    {storing(sum), "double"},
		"nested":   {storing([]*cachedSum{&sum}), "[].double"},
		"embedded": {storing(embedding{1, purse{2}}), "purse.cents"},
		"entry":    {func(tx *ringcore.Tx) error { return typed.Map[cachedSum]{Name: "m"}.Put(tx, "e", sum) }, "double"},
		"gob":      {func(tx *ringcore.Tx) error { return typed.Records[cachedSum]{Codec: gobs{}}.Put(tx, tx.Key(), sum) }, "double"},
		"message":  {func(tx *ringcore.Tx) error { return keep.Send(tx, "bob", sum) }, "double"},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDesk(t)
			if err := d.run(tt.write); err != nil {
				t.Fatal(err)
			}
			d.wantWarning("value_changed", tt.field)
		})
	}
}

func TestCacheFailsNoCallOrAnswer(t *testing.T) {
	t.Parallel()
	begin := typed.Command[cachedSum, bool]{Service: "hotel", Name: "begin"}
	add := typed.Command[cachedSum, cachedSum]{Service: "hotel", Name: "add"}
	fetch := typed.Task[cachedSum, cachedSum]{Service: "hotel", Name: "fetch"}
	take := typed.Command[typed.Answer[cachedSum], bool]{Service: "hotel", Name: "take"}
	methods := append(hotelMethods(nil),
		begin.By(func(tx *ringcore.Tx, sum cachedSum) (bool, error) {
			sum.double = 2
			return true, errors.Join(add.Ask(tx, "bob", sum, take, ""), fetch.Ask(tx, sum, take, ""))
		}),
		add.By(func(_ *ringcore.Tx, sum cachedSum) (cachedSum, error) { return cachedSum{sum.N, 2}, nil }),
		fetch.By(func(context.Context, typed.Run, cachedSum) (cachedSum, error) { return cachedSum{10, 20}, nil }),
		take.By(typed.Update(func(_ *ringcore.Tx, sum *cachedSum, a typed.Answer[cachedSum]) (bool, error) {
			sum.N += a.Value.N
			sum.double = 2 * sum.N
			return true, nil
		})))
	ringcoretest.Simulate(t, 1, hotel(methods), func(t *testing.T, c *ringcoretest.Cluster) {
		if _, err := begin.Do(t.Context(), c.Node(0), "ann", cachedSum{1, 2}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		if got := must(inspect.Do(t.Context(), c.Node(0), "ann", struct{}{}))[0]; got != `{"N":11}` {
			t.Errorf("stored %s", got)
		}
		if got := fmt.Sprint(warnings(t, c)); !hasAll(got, "in a stored", "double is not exported") {
			t.Errorf("status has the warnings %s", got)
		}
	})
}

type outline struct{ Parts []outline }

func (outline) StoredAs() typed.Codec { return typed.Versioned(2) }

func TestVersionedPartIsNamedAtTheStart(t *testing.T) {
	t.Parallel()
	type book struct{ Contents *outline }
	newDesk(t, typed.Map[outline]{Name: "a"}.Declare()).wantWarning()
	newDesk(t, typed.Map[book]{Name: "a"}.Declare()).wantWarning("doubtful_type", "book.Contents", "upgrades")
	newDesk(t, typed.Records[map[string]outline]{}.Declare()).wantWarning("doubtful_type", "map[string]")
}

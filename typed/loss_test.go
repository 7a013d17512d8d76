package typed_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

type (
	oldBill struct {
		Total        int
		Note, Coupon string
	}
	newBill struct {
		Total int
		Note  string   `json:",omitempty"`
		Notes []string `json:",omitempty"`
	}
)

var (
	forgetsNote = typed.Upgrade(func(old oldBill) (newBill, error) { return newBill{Total: old.Total}, nil })
	movesNote   = typed.Upgrade(func(old oldBill) (newBill, error) { return newBill{Total: old.Total, Notes: []string{old.Note}}, nil })
)

func (newBill) StoredAs() typed.Codec { return typed.Versioned(2, forgetsNote) }

// editing returns two commands, which change the key's record and its entry.
func editing[T any](c typed.Codec, change func(*T)) [2]func(*ringcore.Tx) error {
	records, entries := typed.Records[T]{Codec: c}, typed.Map[T]{Name: waiting.Name, Codec: c}
	return [2]func(*ringcore.Tx) error{
		func(tx *ringcore.Tx) error {
			v, _, err := records.Get(tx, tx.Key())
			change(&v)
			return errors.Join(err, records.Put(tx, tx.Key(), v))
		},
		func(tx *ringcore.Tx) error {
			v, _, err := entries.Get(tx, "e")
			change(&v)
			return errors.Join(err, entries.Put(tx, "e", v))
		},
	}
}

func TestWriteFailsOnlyForACertainLoss(t *testing.T) {
	t.Parallel()
	bill := func(u typed.Upgrader) [2]func(*ringcore.Tx) error {
		return editing(typed.Versioned(2, u), func(b *newBill) { b.Total++ })
	}
	type euros struct{ Euros int }
	fromEuros := typed.Upgrade(func(old euros) (newBill, error) { return newBill{Total: 100 * old.Euros}, nil })
	forgetsTotal := typed.Upgrade(func(old newBill) (newBill, error) { return newBill{Note: old.Note}, nil })
	twice := editing(typed.Versioned(3, fromEuros, forgetsTotal), func(b *newBill) { b.Total++ })
	tidies := typed.Upgrade(func(old oldBill) (newBill, error) {
		return newBill{Total: max(old.Total, 0) / 1000, Note: strings.TrimSpace(old.Note)}, nil
	})
	longer := editing(nil, func(g *guest) { g.Stays[0].Nights++ })
	rotate := editing(nil, func(g *guest) {
		g.Stays = append(g.Stays[1:], g.Stays[0])
		g.Stays[1].Nights = 9
	})
	podium := editing(nil, func(p *struct{ Places [2]int }) { p.Places[0]++ })
	inGob := func(points int) string { return string(must(gobs{}.Marshal(struct{ Visits, Points int }{1, points}))) }
	for name, tt := range map[string]struct {
		stored   string
		commands [2]func(*ringcore.Tx) error
		lost     string
	}{
		"unread by the upgrade":  {`{"Total":5,"Tip":1}`, bill(forgetsNote), "Tip"},
		"unread and zero":        {`{"Total":5,"Tip":0}`, bill(forgetsNote), ""},
		"dropped on purpose":     {`{"Total":5,"Coupon":"x"}`, bill(forgetsNote), ""},
		"not copied":             {`{"Total":5,"Note":"x"}`, bill(forgetsNote), "Note"},
		"cleared on purpose":     {`{"Total":5,"Note":"x"}`, bill(forgetsNote.Clears("Note")), ""},
		"not copied later":       {`{"Euros":5}`, twice, "Total"},
		"rounded to zero":        {`{"Total":400}`, bill(tidies), ""},
		"raised to zero":         {`{"Total":-1}`, bill(tidies), ""},
		"trimmed to nothing":     {`{"Note":" "}`, bill(tidies), ""},
		"moved":                  {`{"Total":5,"Note":"x"}`, bill(movesNote), ""},
		"in an edited item":      {`{"Stays":[{"Nights":1,"Room":7}]}`, longer, "Stays[].Room"},
		"zero in an edited item": {`{"Stays":[{"Nights":1,"Room":0}]}`, longer, ""},
		"in a removed item":      {`{"Stays":[{"Nights":1,"Room":7},{"Nights":2}]}`, rotate, ""},
		"beyond an array":        {`{"Places":[1,2,3]}`, podium, "Places[2:]"},
		"zero beyond an array":   {`{"Places":[1,2,0]}`, podium, ""},
		"in a gob":               {inGob(500), editing(gobs{}, count), "Points"},
		"zero in a gob":          {inGob(0), editing(gobs{}, count), ""},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDesk(t)
			must(0, d.run(func(tx *ringcore.Tx) error {
				tx.Put(tx.Key(), []byte(tt.stored))
				tx.Map(waiting.Name).Put([]byte("e"), []byte(tt.stored))
				return nil
			}))
			before := must(inspect.Do(t.Context(), d.box, "k", struct{}{}))
			for i, command := range tt.commands {
				err := d.run(command)
				kept := must(inspect.Do(t.Context(), d.box, "k", struct{}{}))[i] == before[i]
				refused := err != nil && hasAll(err.Error(), tt.lost)
				if want := tt.lost != ""; kept != want || refused != want {
					t.Errorf("command %d: %v; the value is kept: %t", i, err, kept)
				}
			}
		})
	}
}

func TestValueWithALosingUpgradeIsReadAndReplacedOnPurpose(t *testing.T) {
	t.Parallel()
	const old = `{"Total":5,"Tip":1}`
	d := newDesk(t)
	d.plant(old)
	if err := d.run(updating(func(*ringcore.Tx, *newBill) error { return nil })); err != nil || d.stored() != old {
		t.Errorf("an Update that changes nothing: %v, and leaves %s", err, d.stored())
	}
	d.wantWarning("field_at_risk", "Tip", "not read whole")
	err := d.run(func(tx *ringcore.Tx) error {
		b, _, err := typed.Records[newBill]{}.Get(tx, tx.Key())
		tx.Delete(tx.Key())
		return errors.Join(err, typed.Records[newBill]{}.Put(tx, tx.Key(), b))
	})
	if err != nil || d.stored() != `v2:{"Total":5}` {
		t.Errorf("a Put after a Delete: %v, and leaves %s", err, d.stored())
	}
}

func TestMergeAcceptsALosingUpgrade(t *testing.T) {
	v := typed.Mergeable[newBill]{Merge: func(a, b newBill) newBill { return newBill{Total: max(a.Total, b.Total)} }}.Vnode()
	merged := v.Merge(nil, ringcore.Record{Value: []byte(`{"Total":7,"Tip":1}`)}, ringcore.Record{Value: []byte(`v2:{"Total":6}`)})
	if string(merged.Value) != `v2:{"Total":7}` {
		t.Errorf("the merge has made %s", merged.Value)
	}
}

package typed_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

func TestUpdateAndOtherWritesToItsKey(t *testing.T) {
	t.Parallel()
	type tally struct{ N, Added int } // the stored value lacks Added
	var tallies typed.Records[tally]
	put := func(tx *ringcore.Tx, _ *tally) error {
		stored, _, err := tallies.Get(tx, tx.Key())
		return errors.Join(err, tallies.Put(tx, tx.Key(), tally{N: stored.N + 100}))
	}
	save := func(tx *ringcore.Tx, state *tally) error { return tallies.Put(tx, tx.Key(), *state) }
	change := func(_ *ringcore.Tx, state *tally) error {
		state.N += 10
		return nil
	}
	alike := func(_ *ringcore.Tx, state *tally) error {
		state.N += 100
		return nil
	}
	reload := func(tx *ringcore.Tx, state *tally) (err error) {
		*state, _, err = tallies.Get(tx, tx.Key())
		return err
	}
	inner := func(tx *ringcore.Tx, _ *tally) error { return updating(change)(tx) }
	purge := func(tx *ringcore.Tx, _ *tally) error {
		tx.Purge()
		return nil
	}
	remove := func(tx *ringcore.Tx, _ *tally) error {
		tx.Delete(tx.Key())
		return nil
	}
	read := func(tx *ringcore.Tx, _ *tally) error {
		_, err := typed.Read(func(*ringcore.Tx, tally, bool) (bool, error) { return true, nil })(tx, true)
		return err
	}
	type steps []func(*ringcore.Tx, *tally) error
	const before = `{"N":1}`
	for name, tt := range map[string]struct {
		steps   steps
		want    string
		err     error
		warning []string
	}{
		"put":             {steps: steps{put, put}, want: `{"N":201,"Added":0}`},
		"put, update":     {steps: steps{put, inner}, want: `{"N":111,"Added":0}`},
		"put, change":     {steps: steps{put, change}, want: before, err: ringcore.ErrService},
		"change, put":     {steps: steps{change, put}, want: before, err: ringcore.ErrService},
		"put, alike":      {steps: steps{put, alike}, want: `{"N":101,"Added":0}`, warning: []string{"not_stored"}},
		"alike, put":      {steps: steps{alike, put}, want: `{"N":101,"Added":0}`, warning: []string{"not_stored"}},
		"put, reload":     {steps: steps{put, reload}, want: `{"N":101,"Added":0}`},
		"reload, change":  {steps: steps{put, reload, change}, want: `{"N":111,"Added":0}`, warning: []string{"not_stored"}},
		"and an update":   {steps: steps{put, reload, change, inner}, want: `{"N":121,"Added":0}`, warning: []string{"not_stored"}},
		"and a put":       {steps: steps{put, reload, change, put}, want: before, err: ringcore.ErrService},
		"put of itself":   {steps: steps{change, save, change}, want: `{"N":21,"Added":0}`},
		"purge, update":   {steps: steps{change, purge, inner}, want: `{"N":10,"Added":0}`},
		"delete, update":  {steps: steps{remove, inner}, want: `{"N":10,"Added":0}`},
		"delete, put":     {steps: steps{change, remove, put}, want: `{"N":100,"Added":0}`},
		"purge, read":     {steps: steps{purge, read}, want: before, err: ringcore.ErrNotFound},
		"change, purge":   {steps: steps{change, purge}},
		"purge, a change": {steps: steps{purge, change}, warning: []string{"not_stored"}},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDesk(t)
			d.plant(before)
			err := d.run(updating(func(tx *ringcore.Tx, state *tally) error {
				for _, step := range tt.steps {
					if err := step(tx, state); err != nil {
						return err
					}
				}
				return nil
			}))
			if got := d.stored(); got != tt.want || !errors.Is(err, tt.err) {
				t.Errorf("stored %s with the error %v, want %s and %v", got, err, tt.want, tt.err)
			}
			d.wantWarning(tt.warning...)
		})
	}
}

func TestMovedItemWarnsOfItsNewerFields(t *testing.T) {
	t.Parallel()
	type rooms struct {
		Open, Done map[string]guest
		Queue      []guest
		Last       guest
	}
	take := func(r *rooms) guest {
		defer delete(r.Open, "a")
		return r.Open["a"]
	}
	greet := typed.Command[guest, bool]{Service: "hotel", Name: "greet"}
	for name, tt := range map[string]struct {
		change func(*ringcore.Tx, *rooms)
		field  string
	}{
		"moved":          {func(_ *ringcore.Tx, r *rooms) { r.Done["a"] = take(r) }, "Open.*.Credit"},
		"edited too":     {func(_ *ringcore.Tx, r *rooms) { r.Done["a"] = guest{Visits: take(r).Visits + 50} }, "Open.*.Credit"},
		"copied":         {func(_ *ringcore.Tx, r *rooms) { r.Done["a"] = r.Open["a"] }, "Open.*.Credit"},
		"swapped":        {func(_ *ringcore.Tx, r *rooms) { r.Open["a"], r.Open["b"] = r.Open["b"], r.Open["a"] }, "Open.*.Credit"},
		"to a list":      {func(_ *ringcore.Tx, r *rooms) { r.Queue = append(r.Queue, take(r)) }, "Open.*.Credit"},
		"to a field":     {func(_ *ringcore.Tx, r *rooms) { r.Last = take(r) }, "Open.*.Credit"},
		"to a Map":       {func(tx *ringcore.Tx, r *rooms) { seated.Put(tx, "a", take(r)) }, "Open.*.Credit"},
		"in a message":   {func(tx *ringcore.Tx, r *rooms) { greet.Send(tx, "bob", take(r)) }, "Open.*.Credit"},
		"from a field":   {func(_ *ringcore.Tx, r *rooms) { r.Done["a"], r.Last = r.Last, guest{} }, "Last.Credit"},
		"deleted":        {func(_ *ringcore.Tx, r *rooms) { take(r) }, ""},
		"edited":         {func(_ *ringcore.Tx, r *rooms) { r.Open["a"] = guest{Visits: 9} }, ""},
		"another added":  {func(_ *ringcore.Tx, r *rooms) { r.Open["c"] = guest{Visits: 9} }, ""},
		"field is unset": {func(_ *ringcore.Tx, r *rooms) { r.Done["b"] = r.Open["b"] }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDesk(t)
			d.plant(`{"Open":{"a":{"Visits":1,"Credit":500},"b":{"Visits":2,"Credit":0}},"Done":{},"Last":{"Visits":3,"Credit":7}}`)
			err := d.run(updating(func(tx *ringcore.Tx, r *rooms) error {
				tt.change(tx, r)
				return nil
			}))
			if err != nil {
				t.Fatal(err)
			}
			if tt.field == "" {
				d.wantWarning()
			} else {
				d.wantWarning("field_not_copied", tt.field)
			}
		})
	}
}

func TestMoveLateInALongRangeWarns(t *testing.T) {
	t.Parallel()
	d := newDesk(t)
	err := d.run(func(tx *ringcore.Tx) error {
		for i := range 40 {
			tx.Map(waiting.Name).Put(fmt.Appendf(nil, "%02d", i), fmt.Appendf(nil, `{"Visits":%d,"Credit":500}`, i))
		}
		for key, g := range waiting.Ascend(tx, "", "") {
			if key == "30" {
				seated.Put(tx, key, g)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	d.wantWarning("field_not_copied", "Credit")
}

func TestWriteThroughAStalePointerFails(t *testing.T) {
	t.Parallel()
	type suite struct{ Guest *guest }
	failing := updating(func(_ *ringcore.Tx, s *suite) error {
		s.Guest.Visits = 99
		return errors.New("refused")
	})
	for stale, want := range map[bool]string{true: `{"Guest":{"Visits":1}}`, false: `{"Guest":{"Visits":2}}`} {
		d := newDesk(t)
		d.plant(`{"Guest":{"Visits":1}}`)
		err := d.run(updating(func(tx *ringcore.Tx, s *suite) error {
			g := s.Guest
			_ = failing(tx)
			if !stale {
				g = s.Guest
			}
			g.Visits++
			return nil
		}))
		if got := d.stored(); got != want || (err != nil) != stale {
			t.Errorf("stale %v: stored %s with the error %v", stale, got, err)
		}
	}
}

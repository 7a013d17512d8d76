package stories

import (
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/typed"
)

func TestMigrationStopsAtAForgottenUpgrade(t *testing.T) {
	type (
		first  struct{ Euros int }
		second struct{ Cents int }
		third  struct{ Balance int }
	)
	toSecond := typed.Upgrade(func(old first) (second, error) { return second{100 * old.Euros}, nil })
	toThird := typed.Upgrade(func(old second) (third, error) { return third{old.Cents}, nil })
	release := func(upgrades ...typed.Upgrader) ringcore.Service {
		codec := typed.Versioned(3, upgrades...)
		return rawCards(typed.Records[third]{Codec: codec}.Declare(), typed.Map[third]{Name: "notes", Codec: codec}.Declare(),
			cardGet.By(func(tx *ringcore.Tx, _ none) (string, error) {
				state, _ := tx.Get(tx.Key())
				entry, _ := tx.Map("notes").Get([]byte("first"))
				return string(state) + string(entry), nil
			}))
	}
	simulateRelease(t, 1, []ringcore.Service{release(toSecond)}, func(t *testing.T, s *site) {
		do(s, cardPut, "ann", `v2:{"Cents":500}`)
		do(s, cardNote, "ann", `v2:{"Cents":600}`)
		s.exits(base.ExitFailed, "service migrate cards", "ann", "Cents", "notes", "rewritten: 0")
		s.exits(base.ExitFailed, "service check cards", "ann", "Cents")
		s.deploy(release(toSecond, toThird), s.Node(0))
		s.ok("service migrate cards", "rewritten: 2")
		if got, err := cardGet.Do(t.Context(), s.Node(0), "ann", none{}); got != `v3:{"Balance":500}v3:{"Balance":600}` {
			t.Errorf("ann has %s, %v", got, err)
		}
	})
}

package stories

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// The service "cards" stores any text as a state, and reads it as the type of its release.
var (
	cardPut     = typed.Command[string, none]{Service: "cards", Name: "put"}
	cardNote    = typed.Command[string, none]{Service: "cards", Name: "note"}
	cardGet     = typed.Query[none, string]{Service: "cards", Name: "get"}
	cardsByMail = typed.Index[mail]{Service: "cards", Name: "by-mail"}
)

func rawCards(more ...typed.Method) ringcore.Service {
	return typed.Service("cards", append(more,
		cardPut.By(func(tx *ringcore.Tx, text string) (none, error) {
			tx.Put(tx.Key(), []byte(text))
			return none{}, nil
		}),
		cardNote.By(func(tx *ringcore.Tx, text string) (none, error) {
			tx.Map("notes").Put([]byte("first"), []byte(text))
			return none{}, nil
		}))...)
}

func showCard[S any](_ *ringcore.Tx, state S, _ none) (string, error) { return fmt.Sprint(state), nil }

func cards[S any](more ...typed.Method) ringcore.Service {
	return rawCards(append(more, cardGet.By(typed.Read(showCard[S])))...)
}

type (
	ownedCents struct { // inherits StoredAs
		cents
		Owner string
	}
	shortChain struct{ Total int }
	mail       struct{ Mail string }
	lowerMail  struct{ Mail string }
)

func (shortChain) StoredAs() typed.Codec { return cents{}.StoredAs() }

func (lowerMail) StoredAs() typed.Codec {
	return typed.Versioned(2, typed.Upgrade(func(m mail) (lowerMail, error) { return lowerMail{strings.ToLower(m.Mail)}, nil }))
}

func TestMigrationKeepsTheFieldsOfAnOuterType(t *testing.T) {
	simulateRelease(t, 1, []ringcore.Service{cards[ownedCents]()}, func(_ *testing.T, s *site) {
		do(s, cardPut, "ann", `{"Amount":5,"Owner":"Ann"}`)
		s.ok("call cards get ann", "{{500} Ann}")
		s.ok("service check cards", "last Upgrade", "ownedCents")
		s.ok("service migrate cards", "rewritten: 1")
		s.ok("call cards get ann", "{{500} Ann}")
	})
}

func TestMigrationRefusesUpgradesThatDoNotFit(t *testing.T) {
	simulateRelease(t, 1, []ringcore.Service{cards[shortChain]()}, func(_ *testing.T, s *site) {
		do(s, cardPut, "ann", `{"Amount":5}`)
		s.exits(base.ExitFailed, "service migrate cards", "ann", "Amount", "rewritten: 0")
		s.exits(base.ExitFailed, "service check cards", "ann", "Amount")
	})
}

func TestMigrationIsNotDoneWithValuesOfUnknownType(t *testing.T) {
	read := typed.Read(showCard[cents])
	wrapped := cardGet.By(func(tx *ringcore.Tx, args none) (string, error) { return read(tx, args) })
	simulateRelease(t, 1, []ringcore.Service{rawCards(wrapped)}, func(_ *testing.T, s *site) {
		do(s, cardPut, "ann", `{"Amount":5}`)
		do(s, cardNote, "ann", `{"Amount":6}`)
		do(s, cardNote, "bob", "no JSON, so of no version")
		s.exits(base.ExitFailed, "service migrate cards", "records (1)", "map notes (1)", "Declare")
		do(s, cardNote, "bob", "{}")
		s.deploy(rawCards(wrapped, typed.Records[cents]{}.Declare(), typed.Map[cents]{Name: "notes"}.Declare()), s.Node(0))
		s.ok("service migrate cards", "rewritten: 3", "no old value is left")
	})
}

func TestCheckNamesFieldsThatAreNotRead(t *testing.T) {
	simulateRelease(t, 1, []ringcore.Service{cards[euros](typed.Map[euros]{Name: "notes"}.Declare())}, func(t *testing.T, s *site) {
		do(s, cardPut, "ann", `{"Price":5,"Unused":0}`)
		do(s, cardNote, "bob", `{"Amount":1,"Tax":2}`)
		if said := s.ok("service check cards", "Price", "ann", "Tax", "bob", "unreadable: 0"); strings.Contains(said, "Unused") {
			t.Errorf("an empty field is named:\n%s", said)
		}
		s.binary(cards[cents]()).exits(base.ExitFailed, "service check cards", "Price", "Upgrade")
	})
}

func TestCheckKnowsTheMapsOfWorkflows(t *testing.T) {
	trip := workflow.Workflow[none, none]{Service: "trips", Name: "trip"}
	trips := workflow.Service("trips", trip.By(func(w *workflow.Run, _ none) (none, error) { return w.After(time.Hour).Wait() }))
	simulateRelease(t, 1, []ringcore.Service{trips}, func(t *testing.T, s *site) {
		s.ok("call trips trip ann")
		if said := s.ok("service check trips", "own checks: 1"); strings.Contains(said, "Declare") {
			t.Error(said)
		}
		s.ok("service migrate trips")
	})
}

func TestOperatorPurgesAnUnreadableKey(t *testing.T) {
	simulateRelease(t, 1, []ringcore.Service{indexedCards[mail]()}, func(_ *testing.T, s *site) {
		do(s, cardPut, "ann", `{"Mail":"x"}`)
		do(s, cardPut, "bob", `{"Mail":"x"}`)
		s.deploy(cards[mail](), s.Node(0))
		do(s, cardPut, "ann", strings.Repeat("[", 10_001))
		do(s, cardNote, "ann", "{}")
		s.deploy(indexedCards[mail](), s.Node(0))
		s.exits(base.ExitFailed, "service check cards", "ann", "map notes")
		s.ok("service pause cards")
		s.ok("service purge cards ann --yes", "purged")
		s.ok("service resume cards")
		s.ok("service check cards", "records: 1,", "unreadable: 0")
		s.wantIndexed("x", 1)
		s.exits(base.ExitFailed, "service purge kv ann --yes", "no typed service")
	})
}

func TestWriteRefusesWhatAnUpgradeDrops(t *testing.T) {
	touch := typed.Command[none, none]{Service: "cards", Name: "touch"}
	release := cards[cents](touch.By(typed.Update(func(_ *ringcore.Tx, c *cents, _ none) (none, error) {
		c.Amount++
		return none{}, nil
	})))
	simulateRelease(t, 1, []ringcore.Service{release}, func(_ *testing.T, s *site) {
		do(s, cardPut, "ann", `{"Amount":5,"Tip":1}`)
		_, err := touch.Do(s.t.Context(), s.Node(0), "ann", none{})
		s.WantError(err, "left unchanged", "Tip")
		s.ok("call cards get ann", "{500}")
		s.Must(testcluster.Mentions(s.Warnings(), "loses the field Tip"))
	})
}

func TestCheckNamesArgumentsThatAreNotRead(t *testing.T) {
	later := typed.Command[none, none]{Service: "cards", Name: "later"}
	release := rawCards(idle[euros]("cards", "pay"), later.By(func(tx *ringcore.Tx, _ none) (none, error) {
		return none{}, typed.Command[euros, none]{Service: "cards", Name: "pay"}.At(tx, "pay", tx.Now().Add(time.Hour), euros{5})
	}))
	simulateRelease(t, 1, []ringcore.Service{release}, func(_ *testing.T, s *site) {
		do(s, later, "ann", none{})
		s.binary(rawCards(idle[shortChain]("cards", "pay"))).ok("service check cards", "pay's argument Amount")
	})
}

type (
	oldParcel struct {
		Stops []struct{ City string }
		Note  string
	}
	parcel struct {
		Stops []struct{ City, Zip string }
		Note  string
	}
)

// StoredAs has two mistakes: the old type lacks Zip, and the upgrade does not copy Note.
func (parcel) StoredAs() typed.Codec {
	return typed.Versioned(2, typed.Upgrade(func(old oldParcel) (p parcel, _ error) {
		for _, stop := range old.Stops {
			p.Stops = append(p.Stops, struct{ City, Zip string }{City: stop.City})
		}
		return p, nil
	}))
}

func TestMigrationRefusesToDropAnInnerField(t *testing.T) {
	simulateRelease(t, 1, []ringcore.Service{cards[parcel]()}, func(_ *testing.T, s *site) {
		do(s, cardPut, "ann", `{"Stops":[{"City":"Bern","Zip":"3011"}]}`)
		s.exits(base.ExitFailed, "service migrate cards", "ann", "Stops[].Zip", "rewritten: 0")
	})
}

func TestCheckNamesAFieldThatAnUpgradeLeavesEmpty(t *testing.T) {
	simulateRelease(t, 1, []ringcore.Service{cards[parcel]()}, func(_ *testing.T, s *site) {
		do(s, cardPut, "ann", `{"Note":"fragile"}`)
		s.exits(base.ExitFailed, "service check cards", "ann", "leaves the stored field Note empty")
		s.exits(base.ExitFailed, "service migrate cards", `Clears("Note")`, "rewritten: 0")
	})
}

// upgradedCards stores its states in version 2, to which upgrade leads.
func upgradedCards[Old, New any](upgrade func(Old) New) ringcore.Service {
	codec := typed.Versioned(2, typed.Upgrade(func(old Old) (New, error) { return upgrade(old), nil }))
	return rawCards(typed.Records[New]{Codec: codec}.Declare())
}

func TestMigrationRefusesAnUpgradeThatJSONWouldChange(t *testing.T) {
	type purse struct{ cents int }
	for name, tt := range map[string]struct {
		release      ringcore.Service
		stored, want string
	}{
		"binary text": {upgradedCards(func(b []byte) mail { return mail{string(b)} }), `"/v8="`, "not UTF-8"},
		"unexported":  {upgradedCards(func(n int) purse { return purse{n} }), "5", "not exported"},
		"number made": {upgradedCards(func(id int64) []any { return []any{id} }), "9007199254740993", "rounded"},
		"number read": {upgradedCards(func(old map[string]any) mail { return mail{fmt.Sprint(old["ID"])} }), `{"ID":9007199254740993}`, "rounded"},
	} {
		t.Run(name, func(t *testing.T) {
			simulateRelease(t, 1, []ringcore.Service{tt.release}, func(_ *testing.T, s *site) {
				do(s, cardPut, "ann", tt.stored)
				s.exits(base.ExitFailed, "service migrate cards", "ann", tt.want, "rewritten: 0")
				s.exits(base.ExitFailed, "service check cards", "ann", tt.want)
			})
		})
	}
}

func TestCheckNamesAnInnerFieldThatAnUpgradeLeavesEmpty(t *testing.T) {
	type stop struct{ City, Zip string }
	type tour struct{ Stops []stop }
	release := upgradedCards(func(old tour) tour { return tour{[]stop{{City: old.Stops[0].City}}} })
	simulateRelease(t, 1, []ringcore.Service{release}, func(_ *testing.T, s *site) {
		do(s, cardPut, "ann", `{"Stops":[{"City":"Bern","Zip":"3011"}]}`)
		s.exits(base.ExitFailed, "service check cards", "leaves the stored field Stops[].Zip empty")
	})
}

func TestVersionedArgumentsOfAStoredCallAreDoubted(t *testing.T) {
	const doubt = "not upgraded"
	later := typed.Command[none, none]{Service: "cards", Name: "later"}
	before := rawCards(idle[euros]("cards", "pay"), later.By(func(tx *ringcore.Tx, _ none) (none, error) {
		return none{}, typed.Command[euros, none]{Service: "cards", Name: "pay"}.At(tx, "pay", tx.Now().Add(20*time.Second), euros{5})
	}))
	after := rawCards(idle[cents]("cards", "pay"))
	bill := typed.Task[[]cents, none]{Service: "cards", Name: "bill"}.By(func(context.Context, typed.Run, []cents) (none, error) { return none{}, nil })
	simulateRelease(t, 1, []ringcore.Service{before}, func(t *testing.T, s *site) {
		s.binary(rawCards(bill)).ok("service check cards", "bill", doubt)
		do(s, later, "ann", none{})
		s.binary(after).ok("service check cards", "pay", doubt)
		s.deploy(after, s.Node(0))
		time.Sleep(20 * time.Second)
		testcluster.Eventually(t, "the timer warns", func() error { return testcluster.Mentions(s.Warnings(), doubt) })
	})
}

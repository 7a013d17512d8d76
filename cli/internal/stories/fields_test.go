package stories

import (
	"bytes"
	"encoding/gob"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// Three releases of a list's item: with a field, without it, and with the field retired.
type (
	notedLine struct {
		Qty  int
		Note string
	}
	bareLine struct{ Qty int }
	tidyLine struct{ Qty int }

	shortLine     interface{ ~struct{ Qty int } }
	basket[L any] struct{ Lines []L }
)

func (tidyLine) RetiredFields() []string { return []string{"Note"} }

const (
	notedBasket = `{"Lines":[{"Qty":1,"Note":"x"}]}`
	onlyWarn    = "service set cards unknown-fields=warn --commit"
)

var (
	cardMore  = typed.Command[none, none]{Service: "cards", Name: "more"}
	cardLater = typed.Command[none, none]{Service: "cards", Name: "later"}
)

func addOne[L shortLine](b *basket[L]) { b.Lines[0] = L{bareLine(b.Lines[0]).Qty + 1} }

// baskets is a release of the service "cards", whose query returns the state and the note as they are stored.
func baskets[L shortLine]() ringcore.Service {
	return rawCards(typed.Map[basket[L]]{Name: "notes"}.Declare(),
		cardMore.By(typed.Update(func(_ *ringcore.Tx, b *basket[L], _ none) (none, error) {
			addOne(b)
			return none{}, nil
		})),
		cardLater.By(func(tx *ringcore.Tx, _ none) (none, error) { return none{}, cardMore.At(tx, "more", tx.Now(), none{}) }),
		cardGet.By(func(tx *ringcore.Tx, _ none) (string, error) {
			state, _ := tx.Get(tx.Key())
			entry, _ := tx.Map("notes").Get([]byte("first"))
			return string(state) + string(entry), nil
		}))
}

func (s *site) wantStoredCard(key, want string) {
	s.t.Helper()
	if got, err := cardGet.Do(s.t.Context(), s.Node(0), key, none{}); got != want {
		s.t.Fatalf("%s has %s, %v; want %s", key, got, err, want)
	}
}

func (s *site) wantFieldProtected(key string) {
	s.t.Helper()
	_, err := cardMore.Do(s.t.Context(), s.Node(0), key, none{})
	s.WantError(err, "left unchanged", "Lines[].Note")
}

func TestUnknownFieldsSettingDecidesWritesAndChecks(t *testing.T) {
	simulateRelease(t, 3, []ringcore.Service{baskets[bareLine]()}, func(_ *testing.T, s *site) {
		for _, key := range []string{"ann", "bob", "cy"} {
			do(s, cardPut, key, notedBasket)
		}
		do(s, cardNote, "dan", notedBasket)
		do(s, cardPut, "eve", `{"Lines":[{"Qty":1,"Note":""}],"Kept":1}`)
		do(s, cardLater, "bob", none{})
		s.exits(base.ExitFailed, "service check cards", "ann", "dan", "RetiredFields", `"Lines[].Note"`, "unreadable: 4")
		s.exits(base.ExitUsage, "service set cards unknown-fields=drop", "refuse or warn")
		s.ok("service set cards unknown-fields=refuse")
		s.ok("service set cards unknown-fields=warn")
		s.ok("cluster plan", "unknown-fields of service cards: warn")
		s.saysNot("cluster plan", "refuse")
		s.wantFieldProtected("ann")

		s.ok("cluster commit")
		do(s, cardMore, "ann", none{})
		s.ok("service list", "warn")
		s.ok("service check cards", "Lines[].Note", "unreadable: 0")
		s.Must(testcluster.Mentions(s.Warnings(), "Lines[].Note was lost"))
		time.Sleep(10 * time.Second) // the timer's next try
		s.wantStoredCard("bob", `{"Lines":[{"Qty":2}]}`)
		s.exits(base.ExitRefused, "cluster rollback-check --to 6", "metadata")

		s.ok("service set cards unknown-fields=refuse --commit")
		s.wantFieldProtected("cy")
	})
}

func TestUnknownFieldsSettingGoesWithTheData(t *testing.T) {
	simulateRelease(t, 1, []ringcore.Service{baskets[bareLine]()}, func(_ *testing.T, a *site) {
		do(a, cardPut, "ann", notedBasket)
		standby := a.another()
		standby.follows(a)
		standby.ok("cluster rollback-check --to 6", "is possible")
		a.ok(onlyWarn)
		standby.keepsUpWith(a)
		standby.ok("service list", "warn")
		standby.exits(base.ExitRefused, "service set cards unknown-fields=refuse --commit", "primary")

		a.ok("backup URL.full")
		for _, from := range []string{"URL", "URL --service cards", "URL.full"} {
			restored := a.another()
			restored.ok("restore " + from)
			do(restored, cardMore, "ann", none{})
		}
		inUse := a.another()
		inUse.ok("restore URL.full --merge", "unknown-fields=warn")
		inUse.wantFieldProtected("ann")
	})
}

func TestWriteWarnsOfWhatAnUpgradeDrops(t *testing.T) {
	release := cards[cents](cardMore.By(typed.Update(func(_ *ringcore.Tx, c *cents, _ none) (none, error) {
		c.Amount++
		return none{}, nil
	})))
	simulateRelease(t, 1, []ringcore.Service{release}, func(_ *testing.T, s *site) {
		s.ok(onlyWarn)
		do(s, cardPut, "ann", `{"Amount":5,"Tip":1}`)
		s.ok("service check cards", "Tip", "Upgrade")
		s.exits(base.ExitFailed, "service migrate cards", "Tip", "RetiredFields", "rewritten: 0")
		do(s, cardMore, "ann", none{})
		s.ok("call cards get ann", "{501}")
		s.Must(testcluster.Mentions(s.Warnings(), "a write has replaced", "loses the field Tip"))
	})
}

func TestMigrationErasesRetiredFields(t *testing.T) {
	simulateRelease(t, 2, []ringcore.Service{baskets[bareLine]()}, func(_ *testing.T, s *site) {
		do(s, cardPut, "ann", `{"Lines":[{"Qty":1,"Note":"x"}],"Kept":1}`)
		do(s, cardNote, "ann", notedBasket)
		do(s, cardPut, "bob", `{"Lines":[{"Qty":1}]}`)
		s.binary(baskets[tidyLine]()).saysNot("service check cards", "Note")
		nodes := s.Nodes()
		s.deploy(baskets[tidyLine](), nodes[0])
		s.exits(base.ExitRefused, "service migrate cards", "finish the upgrade")
		s.deploy(baskets[tidyLine](), nodes[1])
		s.ok("service migrate cards", "rewritten: 2", "state without Note")
		s.wantStoredCard("ann", `{"Lines":[{"Qty":1}],"Kept":1}{"Lines":[{"Qty":1}]}`)
		s.ok("service migrate cards", "rewritten: 0")
	})
}

type inGob struct{}

func (inGob) Marshal(v any) ([]byte, error) {
	var b bytes.Buffer
	err := gob.NewEncoder(&b).Encode(v)
	return b.Bytes(), err
}

func (inGob) Unmarshal(b []byte, v any) error { return gob.NewDecoder(bytes.NewReader(b)).Decode(v) }

func TestMigrationOfGobsErasesOnlyRetiredFields(t *testing.T) {
	planted := map[string]any{"ann": notedLine{1, "x"}, "bob": struct{ Qty, Note, Color int }{1, 2, 3}}
	release := rawCards(typed.Records[tidyLine]{Codec: inGob{}}.Declare(), cardMore.By(func(tx *ringcore.Tx, _ none) (none, error) {
		value, err := inGob{}.Marshal(planted[string(tx.Key())])
		tx.Put(tx.Key(), value)
		return none{}, err
	}))
	simulateRelease(t, 1, []ringcore.Service{release}, func(_ *testing.T, s *site) {
		do(s, cardMore, "ann", none{})
		do(s, cardMore, "bob", none{})
		s.exits(base.ExitFailed, "service check cards", "bob", "Color", "unreadable: 1")
		s.ok(onlyWarn)
		s.exits(base.ExitFailed, "service migrate cards", "bob", "Color", "rewritten: 1")
		s.exits(base.ExitFailed, "service migrate cards", "bob", "Color", "rewritten: 0")
	})
}

// refills is a workflow that changes its arguments and restarts, until last is true of them.
func refills[L any](change func(*basket[L]), last func(L) bool) ringcore.Service {
	refill := workflow.Workflow[basket[L], none]{Service: "cards", Name: "refill"}
	return workflow.Service("cards", refill.By(func(w *workflow.Run, b basket[L]) (none, error) {
		if last(b.Lines[0]) {
			return none{}, nil
		}
		if err := w.After(20 * time.Second).Err(); err != nil {
			return none{}, err
		}
		change(&b)
		return refill.Restart(b)
	}))
}

func TestHeldRestartGoesOnByEitherRemedy(t *testing.T) {
	noted := refills(func(*basket[notedLine]) {}, func(notedLine) bool { return false })
	bare := refills(addOne[bareLine], func(l bareLine) bool { return l.Qty == 2 })
	tidy := refills(addOne[tidyLine], func(l tidyLine) bool { return l.Qty == 2 })
	for name, remedy := range map[string]func(*site){
		"setting": func(s *site) {
			s.ok(onlyWarn)
			s.binary(bare).ok("service check cards")
		},
		"retirement": func(s *site) {
			s.binary(tidy).ok("service check cards")
			s.deploy(tidy, s.Node(0))
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulateRelease(t, 1, []ringcore.Service{noted}, func(_ *testing.T, s *site) {
				s.ok("call cards refill ann " + notedBasket)
				s.binary(bare).exits(base.ExitFailed, "service check cards", "ann", "Restart", "Lines[].Note")
				s.deploy(bare, s.Node(0))
				time.Sleep(21 * time.Second)
				s.ok("workflow show cards ann", "held", "RetiredFields")
				remedy(s)
				time.Sleep(30 * time.Second)
				s.ok("workflow show cards ann", "completed")
			})
		})
	}
}

func TestMigrationSparesARecordOfAnUndeclaredType(t *testing.T) {
	const memo = `{"Author":"ann","Note":"still in use"}`
	release := rawCards(typed.Records[tidyLine]{}.Declare(), cardGet.By(func(tx *ringcore.Tx, _ none) (string, error) {
		state, _ := tx.Get(tx.Key())
		return string(state), nil
	}))
	simulateRelease(t, 1, []ringcore.Service{release}, func(_ *testing.T, s *site) {
		do(s, cardPut, "memo", memo)
		do(s, cardPut, "older", `{"Note":"x"}`)
		do(s, cardPut, "newer", `{"Qty":1,"Note":"x","Color":"red"}`)
		s.exits(base.ExitFailed, "service migrate cards", "memo", "another type", "Author", "rewritten: 2")
		s.wantStoredCard("memo", memo)
		s.wantStoredCard("newer", `{"Qty":1,"Color":"red"}`)
	})
}

// mergedBaskets is a leaderless release of "cards", whose put stores bytes as another release would.
func mergedBaskets(c typed.Codec) ringcore.Service {
	values := typed.Mergeable[basket[bareLine]]{Records: typed.Records[basket[bareLine]]{Codec: c}}
	values.Merge = func(a, b basket[bareLine]) basket[bareLine] {
		a.Lines[0].Qty = max(a.Lines[0].Qty, b.Lines[0].Qty)
		return a
	}
	put := cardMerge.By(func(tx *ringcore.Tx, value []byte) (none, error) {
		tx.Put(tx.Key(), value)
		return none{}, nil
	})
	return ringcore.Service{Name: "cards", New: func(ringcore.Partition) ringcore.Vnode { return values.Vnode(put) }}
}

var cardMerge = typed.Command[[]byte, none]{Service: "cards", Name: "merge"}

func TestMergeWarnsOfTheFieldsThatItDrops(t *testing.T) {
	upgrade := typed.Versioned(2, typed.Upgrade(func(b basket[bareLine]) (basket[bareLine], error) { return b, nil }))
	gobOf := func(qty int) string {
		value, _ := inGob{}.Marshal(basket[notedLine]{[]notedLine{{qty, "x"}}})
		return string(value)
	}
	for name, tt := range map[string]struct {
		codec         typed.Codec
		first, second string
		drops         bool
	}{
		"list item":       {nil, notedBasket, `{"Lines":[{"Qty":2}]}`, true},
		"one of two":      {nil, `{"Lines":[{"Qty":1,"Note":"x"},{"Qty":9,"Note":"y"}]}`, `{"Lines":[{"Qty":2},{"Qty":9,"Note":"y"}]}`, true},
		"current version": {upgrade, "v2:" + notedBasket, `v2:{"Lines":[{"Qty":2}]}`, true},
		"upgrade":         {upgrade, notedBasket, `v2:{"Lines":[{"Qty":2}]}`, true},
		"gob":             {inGob{}, gobOf(1), gobOf(2), true},
		"newer write":     {nil, notedBasket, `{"Lines":[{"Qty":2,"Note":"y"}]}`, false},
		"kept":            {nil, `{"Lines":[{"Qty":1}],"Note":"x"}`, `{"Lines":[{"Qty":2}]}`, false},
	} {
		t.Run(name, func(t *testing.T) {
			simulateRelease(t, 2, []ringcore.Service{mergedBaskets(tt.codec)}, func(t *testing.T, s *site) {
				do(s, cardMerge, "ann", []byte(tt.first))
				do(s, cardMerge, "ann", []byte(tt.second))
				warnings := s.Warnings()
				if warned := testcluster.Mentions(warnings, "a merge", "Note", "ann") == nil; warned != tt.drops {
					t.Errorf("the warnings are %q", warnings)
				}
			})
		})
	}
}

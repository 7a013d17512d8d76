package stories

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
)

// The releases of service "till" keep amounts in these types. The third has dropped the upgrade.
type (
	euros     struct{ Amount int }
	cents     struct{ Amount int }
	onlyCents struct{ Amount int }
)

// upgradeTime is how long an upgrade takes, so that faults can meet a migration.
var upgradeTime atomic.Int64

func (cents) StoredAs() typed.Codec {
	return typed.Versioned(2, typed.Upgrade(func(e euros) (cents, error) {
		time.Sleep(time.Duration(upgradeTime.Load()))
		switch e.Amount {
		case -1:
			return cents{}, errors.New("a debt")
		case -2:
			panic("a large debt")
		}
		return cents{100 * e.Amount}, nil
	}))
}

func (onlyCents) StoredAs() typed.Codec { return typed.Versioned(2) }

var (
	tillSet    = typed.Command[int, none]{Service: "till", Name: "set"}
	tillDelete = typed.Command[none, none]{Service: "till", Name: "delete"}
	tillGet    = typed.Query[none, string]{Service: "till", Name: "get"}
	tillLast   = typed.Cover[none, int]{Service: "till", Name: "last"}
	branchSet  = typed.Command[int, none]{Service: "till", Name: "branch-set", Options: typed.Options{Bucket: "branch"}}
)

const receiptLife = 2 * time.Minute

// till keeps an amount three times: as the state, in an entry that stays, and in one that expires.
func till[S ~struct{ Amount int }](more ...typed.Method) ringcore.Service {
	log := typed.Map[S]{Name: "log"}
	set := typed.Update(func(tx *ringcore.Tx, s *S, amount int) (none, error) {
		*s = S{amount}
		return none{}, errors.Join(log.Put(tx, "last", *s), log.PutUntil(tx, "receipt", *s, tx.Now().Add(receiptLife)))
	})
	return typed.Service("till", append(more, log.Declare(), tillSet.By(set), branchSet.By(set),
		tillDelete.By(func(tx *ringcore.Tx, _ none) (none, error) {
			tx.Purge()
			return none{}, nil
		}),
		tillGet.By(typed.Read(func(tx *ringcore.Tx, s S, _ none) (string, error) {
			all := []S{s}
			for _, entry := range log.Ascend(tx, "", "") {
				all = append(all, entry)
			}
			return fmt.Sprint(all), nil
		})),
		typed.CoverEntry(tillLast, log, "last", func(_ none, _ string, s S) (int, bool, error) { return euros(s).Amount, true, nil }),
	)...)
}

func simulateRelease(t *testing.T, nodes int, services []ringcore.Service, story func(t *testing.T, s *site)) {
	t.Helper()
	cfg := node.Config{Partitions: 8, Services: services}
	testcluster.Simulate(t, nodes, cfg, func(t *testing.T, c *testcluster.Cluster) {
		var endpoints []string
		for _, n := range c.Nodes() {
			endpoints = append(endpoints, n.Info().HTTPAddr)
		}
		story(t, &site{Cluster: c, t: t, endpoint: strings.Join(endpoints, ","), cfg: cfg, archive: filepath.Join(testenv.MemoryDir(t), "archive")})
	})
}

// binary returns the site with the command line of another release.
func (s *site) binary(services ...ringcore.Service) *site {
	other := *s
	other.cfg.Services = services
	return &other
}

func (s *site) deploy(release ringcore.Service, nodes ...*node.Node) {
	s.t.Helper()
	for _, n := range nodes {
		s.Stop(n)
		version := time.Now().Format("15.04.05.000")
		s.Restart(n, testcluster.Services(release), func(spec *testcluster.Spec) { spec.Version = version })
		for _, other := range s.Nodes() { // the capabilities are announced with the version
			testcluster.Eventually(s.t, "the release is known", func() error {
				_, members := s.Request(other, http.MethodGet, "/v1/members", "")
				return testcluster.Mentions(members, version)
			})
		}
	}
	s.Settle()
}

// beginMigration runs "service migrate till" in the background. The channel gets its output when it has ended.
func (s *site) beginMigration() <-chan string {
	said := make(chan string, 1)
	go func() {
		text, _ := s.run(s.t.Context(), "service", "migrate", "till")
		said <- text
	}()
	return said
}

func do[A any](s *site, c typed.Command[A, none], key string, args A) {
	s.t.Helper()
	_, err := c.Do(s.t.Context(), s.Node(0), key, args)
	s.Must(err)
}

func (s *site) wantTill(key, want string) {
	s.t.Helper()
	if got, err := tillGet.Do(s.t.Context(), s.Node(0), key, none{}); got != want || err != nil {
		s.t.Fatalf("till %s has %s, %v; want %s", key, got, err, want)
	}
}

func (s *site) wantListed(keys, sum int) {
	s.t.Helper()
	all, err := tillLast.All(s.t.Context(), s.Node(0), none{})
	for _, it := range all {
		sum -= it.Value
	}
	if len(all) != keys || sum != 0 || err != nil {
		s.t.Fatalf("listed %d keys of %d, with %d missing: %v", len(all), keys, sum, err)
	}
}

func TestSlowMigrationLeavesTimeForCallers(t *testing.T) {
	simulateRelease(t, 3, []ringcore.Service{till[euros]()}, func(t *testing.T, s *site) {
		r := s.Node(0).Parts().Meta.Ring()
		for i := range 100 {
			if key := testcluster.Key(i); r.Locate("", []byte(key)) == r.Locate("", []byte("busy")) {
				do(s, tillSet, key, 1)
			}
		}
		s.deploy(till[cents](), s.Nodes()...)
		upgradeTime.Store(int64(200 * time.Millisecond))
		defer upgradeTime.Store(0)
		said := s.beginMigration()
		var longest time.Duration
		for len(said) == 0 {
			time.Sleep(100 * time.Millisecond)
			began := time.Now()
			do(s, tillSet, "busy", 7)
			longest = max(longest, time.Since(began))
		}
		if longest > 2*time.Second {
			t.Errorf("a caller has waited for %v", longest)
		}
		s.Must(testcluster.Mentions(<-said, "no old value is left"))
	})
}

func TestMigrationOutlastsItsNodeAndAResize(t *testing.T) {
	const keys = 30
	simulateRelease(t, 3, []ringcore.Service{till[euros]()}, func(t *testing.T, s *site) {
		for i := range keys {
			do(s, tillSet, testcluster.Key(i), 1)
		}
		s.ok("service migrate till", "nothing to rewrite")
		s.binary(till[cents]()).ok("service check till", "records: 30, entries of maps: 60", "unreadable: 0")
		s.binary(till[onlyCents]()).exits(base.ExitFailed, "service check till", "key7", `map log, entry "last"`, "version 1", "unreadable: 90")

		nodes := s.Nodes()
		s.deploy(till[cents](), nodes[0])
		for _, n := range s.Nodes() {
			s.exits(base.ExitRefused, "service migrate till --endpoint "+n.Info().HTTPAddr, "finish the upgrade")
		}
		s.deploy(till[cents](), nodes[1:]...)
		s.wantTill("key1", "[{100} {100} {100}]")

		upgradeTime.Store(int64(150 * time.Millisecond))
		defer upgradeTime.Store(0)
		said := s.beginMigration()
		time.Sleep(time.Second)
		do(s, tillSet, "key2", 7)
		asked := s.Named(nodes[0].Info().Name)
		s.Kill(asked)
		s.Restart(asked, testcluster.Services(till[cents]()))
		s.AwaitHealthy()
		s.BeginResize(16)
		if len(said) > 0 {
			t.Error("the migration has ended before the resize")
		}
		s.AwaitResize(16)
		s.Must(testcluster.Mentions(<-said, "left: ", "no old value is left (state v2, map log v2)"))

		s.binary(till[onlyCents]()).ok("service check till", "records: 30", "unreadable: 0")
		s.wantListed(keys, 100*(keys-1)+7)
	})
}

func TestVersionsThroughRollbackRestoreAndStandby(t *testing.T) {
	simulateRelease(t, 1, []ringcore.Service{till[euros]()}, func(t *testing.T, a *site) {
		expiry := time.After(receiptLife + time.Second)
		do(a, tillSet, "ann", 5)
		do(a, branchSet, "north", 1)
		do(a, tillSet, "bob", -1)
		do(a, tillSet, "eve", -2)
		a.ok("backup URL-old")
		a = a.binary(till[cents]())
		a.exits(base.ExitFailed, "service check till", "bob", "a debt", "eve", "panic: a large debt", "unreadable: 6")
		a.deploy(till[cents](), a.Node(0))

		stopArchiver := a.start("backup URL --follow")
		standby := a.another()
		stopImporter := standby.start("standby follow URL")
		archived()
		standby.ok("standby wait")
		standby.exits(base.ExitRefused, "service migrate till", "standby")

		a.exits(base.ExitFailed, "service migrate till", `key "bob"`, "a debt", `key "eve"`, "rewritten: 6")
		do(a, tillDelete, "bob", none{})
		do(a, tillDelete, "eve", none{})
		a.ok("service migrate till", "rewritten: 0", "no old value is left")
		a.wantTill("ann", "[{500} {500} {500}]")
		archived()
		standby.wantListed(1, 500)
		stopArchiver()
		stopImporter()
		standby.ok("standby promote --stopped --accept-loss")
		standby.ok("service migrate till", "rewritten: 0", "no old value is left")
		standby.binary(till[onlyCents]()).ok("service check till", "records: 2,", "unreadable: 0")
		standby.Stop(standby.Node(0))

		a.binary(till[euros]()).exits(base.ExitFailed, "service check till", "ann", "version 2")
		a.deploy(till[euros](), a.Node(0))
		if _, err := tillSet.Do(t.Context(), a.Node(0), "ann", 1); !errors.Is(err, &wire.Error{Code: wire.NotSupported}) {
			t.Errorf("a command of the older release: %v", err)
		}
		a.deploy(till[cents](), a.Node(0))
		<-expiry
		a.wantTill("ann", "[{500} {500}]")

		restored := a.another()
		restored.ok("restore URL-old")
		restored.wantTill("ann", "[{500} {500}]")
	})
}

func TestMigrationRefusesRecordsThatAreNoState(t *testing.T) {
	scatter := typed.Command[none, none]{Service: "till", Name: "scatter"}
	release := till[cents](scatter.By(func(tx *ringcore.Tx, _ none) (none, error) {
		for i := range 20 {
			tx.Put([]byte(testcluster.Key(i)), []byte(`{"Other":1}`))
		}
		return none{}, nil
	}))
	simulateRelease(t, 1, []ringcore.Service{release}, func(_ *testing.T, s *site) {
		do(s, scatter, "ann", none{})
		s.exits(base.ExitFailed, "service migrate till", "no key's state", "rewritten: 0")
		s.exits(base.ExitFailed, "service migrate kv", "no typed service")
		s.exits(base.ExitUsage, "service check shop", "binary of the program that has the service")
	})
}

func idle[A any](service, name string) typed.Method {
	return typed.Command[A, none]{Service: service, Name: name}.By(func(*ringcore.Tx, A) (none, error) { return none{}, nil })
}

func TestCheckNamesCallsAndKeys(t *testing.T) {
	var (
		begin    = typed.Command[none, none]{Service: "till", Name: "begin"}
		end      = typed.Command[int, none]{Service: "till", Name: "end"}
		answered = typed.Command[typed.Answer[none], none]{Service: "till", Name: "answered"}
		mail     = typed.Task[int, none]{Service: "till", Name: "mail"}
		sell     = typed.Command[none, none]{Service: "shop", Name: "sell"}
		notes    = typed.Map[string]{Name: "notes"}
	)
	onMail := mail.By(func(context.Context, typed.Run, int) (none, error) { return none{}, nil })
	onAnswer := idle[typed.Answer[none]]("till", "answered")
	first := till[euros](idle[int]("till", "end"), onAnswer, onMail, begin.By(func(tx *ringcore.Tx, _ none) (none, error) {
		return none{}, errors.Join(notes.Put(tx, "a", "open"), end.Once("1").At(tx, "end", tx.Now().Add(time.Hour), 1),
			mail.Named("mail").Ask(tx, 1, answered, ""), sell.Ask(tx, "shoes", none{}, answered, ""))
	}))
	shop := typed.Service("shop", sell.By(func(tx *ringcore.Tx, _ none) (none, error) { return none{}, end.Send(tx, "bob", 1) }))
	simulateRelease(t, 1, []ringcore.Service{first, shop}, func(_ *testing.T, s *site) {
		s.ok("service pause till")
		s.ok("service pause shop")
		do(s, tillSet, "ann", 5)
		do(s, tillSet, "bob", 6)
		do(s, begin, "ann", none{})
		do(s, sell, "shoes", none{})
		time.Sleep(2 * time.Second)
		check := func(code int, methods typed.Methods, words ...string) {
			s.t.Helper()
			s.binary(till[euros](methods...)).exits(code, "service check till", words...)
		}
		check(base.ExitFailed, nil, `no command "end"`, `no task "mail"`, `no command "answered"`, "of service shop", "unreadable: 5")
		check(base.ExitFailed, typed.Methods{idle[string]("till", "end")}, "the arguments of end")
		check(base.ExitFailed, typed.Methods{onMail, onMail}, "would not start")
		s.ok("service park till --all")
		check(base.ExitFailed, nil, "parked timer", "unreadable: 5")

		renamed := typed.Methods{idle[int]("till", "close").Formerly("end"), onAnswer, onMail}
		check(base.ExitOK, renamed, "calls: 5", "not checked: map notes (1)")
		check(base.ExitFailed, append(renamed, notes.Check(func(tx *ringcore.Tx) error {
			state, _ := tx.Get(tx.Key())
			note, _, _ := notes.Get(tx, "a")
			for last := range tx.Map("log").Descend(nil, nil) {
				return fmt.Errorf("%s %s %s %s", tx.Key(), state, note, last)
			}
			return nil
		})), `ann {"Amount":5} open receipt`, "own checks: 1, unreadable: 1")
		check(base.ExitFailed, append(renamed, notes.Check(func(tx *ringcore.Tx) error { return notes.Put(tx, "b", "") })), "read-only")

		release := make(chan none)
		defer close(release)
		check(base.ExitFailed, append(renamed, notes.Check(func(*ringcore.Tx) error {
			<-release
			return nil
		})), "ann", "has not ended")
	})
}

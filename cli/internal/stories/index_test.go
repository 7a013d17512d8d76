package stories

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

func indexedCards[S ~struct{ Mail string }]() ringcore.Service {
	return cards[S](typed.Index[S](cardsByMail).By(func(s S) []typed.Term { return []typed.Term{{Text: mail(s).Mail}} }))
}

// wantIndexed checks the first answer that the index does not refuse.
func (s *site) wantIndexed(term string, keys int) {
	s.t.Helper()
	var page typed.Page[typed.Match]
	testcluster.Eventually(s.t, "the index is read", func() (err error) {
		page, err = cardsByMail.Page(s.t.Context(), s.Node(0), term, typed.Paging{Limit: 1000})
		return err
	})
	if len(page.Items) != keys {
		s.t.Errorf("the index lists %d keys for %s, want %d", len(page.Items), term, keys)
	}
}

func TestIndexFollowsAnUpgrade(t *testing.T) {
	simulateRelease(t, 1, []ringcore.Service{indexedCards[mail]()}, func(_ *testing.T, s *site) {
		do(s, cardPut, "ann", `{"Mail":"Ann@X"}`)
		time.Sleep(2 * time.Second)
		s.deploy(indexedCards[lowerMail](), s.Node(0))
		s.wantIndexed("ann@x", 1)
		s.deploy(indexedCards[mail](), s.Node(0))
		s.wantIndexed("Ann@X", 1)
		s.deploy(indexedCards[lowerMail](), s.Node(0))
		s.ok("service migrate cards")
		s.wantIndexed("ann@x", 1)
		s.wantIndexed("Ann@X", 0)
	})
}

// putCardsPaused leaves the messages of the index pending.
func (s *site) putCardsPaused(keys int) {
	s.wantIndexed("x", 0)
	s.ok("service pause cards")
	for i := range keys {
		do(s, cardPut, testcluster.Key(i), `{"Mail":"x"}`)
	}
}

func (s *site) dropAllPending() {
	if res, body := s.Request(s.Node(0), "POST", "/v1/pending/cards/drop", `{"all":true}`); res.StatusCode != 200 {
		s.t.Fatal(body)
	}
}

func TestIndexOutlastsTheNodeThatDropsItsMessages(t *testing.T) {
	const keys = 40
	simulateRelease(t, 3, []ringcore.Service{indexedCards[mail]()}, func(_ *testing.T, s *site) {
		s.putCardsPaused(keys)
		asked, other := s.Node(2), s.Node(0)
		for _, n := range s.Others(asked) { // it learns late what its commands have done
			s.SetLink(n, asked, sim.Link{Delay: 50 * time.Millisecond, Steady: true})
		}
		pending := func() int64 { return other.Parts().Vnodes.Deferred()[0].Messages }
		time.Sleep(2 * time.Second)
		before := pending()
		ended := make(chan none, 1)
		go func() {
			defer func() { ended <- none{} }()
			if res, err := s.HTTP().Post("http://"+asked.Info().HTTPAddr+"/v1/pending/cards/drop", "application/json", strings.NewReader(`{"all":true}`)); err == nil {
				res.Body.Close()
			}
		}()
		for pending() == before && len(ended) == 0 {
			time.Sleep(5 * time.Millisecond)
		}
		s.Kill(asked)
		s.Heal()
		s.Restart(asked)
		<-ended
		s.Settle()
		s.ok("service resume cards")
		time.Sleep(5 * time.Second)
		s.wantIndexed("x", keys)
	})
}

func TestIndexIsRepairedOfDamageThatLeftNoMark(t *testing.T) {
	simulateRelease(t, 1, []ringcore.Service{indexedCards[mail]()}, func(_ *testing.T, s *site) {
		s.putCardsPaused(3)
		s.deploy(cards[mail](), s.Node(0))
		s.dropAllPending()
		s.ok("service resume cards")
		s.ok("backup URL")
		s.deploy(indexedCards[mail](), s.Node(0))
		s.wantIndexed("x", 3)

		restored := s.another()
		restored.ok("restore URL")
		restored.wantIndexed("x", 3)
	})
}

func TestIndexIsRepairedAfterARestartInMemory(t *testing.T) {
	cfg := node.Config{Partitions: 8, Replicas: 1, Storage: "memory", WithoutKV: true, Services: []ringcore.Service{indexedCards[mail]()}}
	testcluster.Simulate(t, 2, cfg, func(t *testing.T, c *testcluster.Cluster) {
		s := &site{Cluster: c, t: t}
		holder := s.LeaderOf("cards", "ringcore.index", "x")
		kept := 0
		for i := range 10 {
			do(s, cardPut, testcluster.Key(i), `{"Mail":"x"}`)
			if s.LeaderOf("cards", "", testcluster.Key(i)) != holder {
				kept++
			}
		}
		s.AwaitIdle()
		s.wantIndexed("x", 10)
		s.Restart(holder)
		s.Settle()
		s.wantIndexed("x", kept)
	})
}

// A new cluster has nothing to repair, so an author's test does not wait for that.
func TestIndexOfANewClusterIsSoonReadable(t *testing.T) {
	simulateRelease(t, 1, []ringcore.Service{indexedCards[mail]()}, func(t *testing.T, s *site) {
		time.Sleep(500 * time.Millisecond)
		_, err := cardsByMail.Page(t.Context(), s.Node(0), "x", typed.Paging{})
		s.Must(err)
	})
}

func TestIndexWarnsOfAChangedFunction(t *testing.T) {
	simulateRelease(t, 1, []ringcore.Service{indexedCards[mail]()}, func(t *testing.T, s *site) {
		s.wantIndexed("x", 0)
		do(s, cardPut, "ann", `{"Mail":"W"}`)
		do(s, cardPut, "ann", `{"Mail":"X"}`)
		if warnings := s.Warnings(); len(warnings) > 0 {
			t.Error(warnings)
		}
		s.deploy(cards[mail](cardsByMail.By(func(m mail) []typed.Term { return []typed.Term{{Text: strings.ToLower(m.Mail)}} })), s.Node(0))
		do(s, cardPut, "ann", `{"Mail":"Y"}`)
		s.Must(testcluster.Mentions(s.Warnings(), "raise its Version"))
	})
}

func TestIndexIsRepairedAfterTheLossOfAMajority(t *testing.T) {
	simulateRelease(t, 4, []ringcore.Service{indexedCards[mail]()}, func(_ *testing.T, s *site) {
		s.putCardsPaused(1) // the repair waits for its message
		// Of four nodes, any two share a partition. One of these has no vote, so raft keeps its majority.
		noVote := func(m admin.MemberView) bool { return !m.Voter }
		members := s.AwaitStatus(s.Node(0), "a node has no vote", func(v *admin.StatusView) bool { return slices.ContainsFunc(v.Members, noVote) }).Members
		first := s.Named(members[slices.IndexFunc(members, noVote)].Name)
		lost := []*node.Node{first, s.Others(first)[1]}
		for _, n := range lost {
			s.Kill(n)
		}
		time.Sleep(10 * time.Second)
		for _, n := range lost {
			s.ok("cluster force-remove --stopped " + n.Name())
		}
		s.ok("cluster commit")
		testcluster.Eventually(s.t, "the index refuses reads", func() error {
			_, err := cardsByMail.Page(s.t.Context(), s.Node(0), "x", typed.Paging{})
			return testcluster.Mentions(fmt.Sprint(err), "index_incomplete")
		})
		s.ok("service resume cards")
		s.wantIndexed("x", 1)
	})
}

// bareMail is stored as its text alone, so its zero value has no bytes, like that of a protobuf message.
type (
	bareMail  struct{ Mail string }
	bareCodec struct{}
)

func (bareMail) StoredAs() typed.Codec { return bareCodec{} }

func (bareCodec) Marshal(v any) ([]byte, error) { return []byte(v.(bareMail).Mail), nil }

func (bareCodec) Unmarshal(data []byte, v any) error {
	v.(*bareMail).Mail = string(data)
	return nil
}

func TestIndexListsAStateOfNoBytes(t *testing.T) {
	index := typed.Index[bareMail](cardsByMail).By(func(m bareMail) []typed.Term { return []typed.Term{{Text: "to:" + m.Mail}} })
	simulateRelease(t, 1, []ringcore.Service{cards[bareMail]()}, func(_ *testing.T, s *site) {
		do(s, cardPut, "filled", "")
		s.ok("call cards get filled")
		s.deploy(cards[bareMail](index), s.Node(0))
		s.wantIndexed("to:", 1)
		do(s, cardPut, "new", "")
		do(s, cardPut, "emptied", "x")
		do(s, cardPut, "emptied", "")
		s.ok("service purge cards filled --yes")
		time.Sleep(2 * time.Second)
		s.wantIndexed("to:", 2)
	})
}

func TestIndexFollowsAnUpgradeThatNoHandlerDeclares(t *testing.T) {
	before := rawCards(cardsByMail.By(func(m mail) []typed.Term { return []typed.Term{{Text: m.Mail}} }))
	after := rawCards(typed.Index[lowerMail](cardsByMail).By(func(m lowerMail) []typed.Term { return []typed.Term{{Text: m.Mail}} }))
	simulateRelease(t, 1, []ringcore.Service{before}, func(_ *testing.T, s *site) {
		do(s, cardPut, "ann", `{"Mail":"Ann@X"}`)
		time.Sleep(2 * time.Second)
		s.deploy(after, s.Node(0))
		s.wantIndexed("ann@x", 1)
		s.exits(base.ExitFailed, "service migrate cards", "Declare")
		s.deploy(before, s.Node(0))
		s.wantIndexed("Ann@X", 1)
	})
}

package operate

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// The arguments of the service shop in two releases. The second has more fields, in another order.
type (
	payment1 struct {
		Cents int            `json:"cents"`
		Items map[string]int `json:"items"`
	}
	payment2 struct {
		Note  string         `json:"note"`
		Cents int            `json:"cents"`
		Due   time.Time      `json:"due"`
		Items map[string]int `json:"items"`
	}
)

func (p payment1) amount() int { return p.Cents }
func (p payment2) amount() int { return p.Cents }

func payWith[P any](name string, codec typed.Codec) typed.Command[P, amount] {
	return typed.Command[P, amount]{Service: "shop", Name: name, Codec: codec}
}

// swapReply replaces the stored reply of the idempotency key "old", and returns the one before.
var swapReply = typed.Command[[]byte, []byte]{Service: "shop", Name: "swap"}

// shipGift starts a task as the second release does.
var shipGift = typed.Command[nothing, nothing]{Service: "shop", Name: "gift"}

// shop is the release whose arguments are a P.
func shop[P interface{ amount() int }]() testcluster.Option {
	pay := func(tx *ringcore.Tx, p P) (amount, error) { return onDeposit(tx, amount{p.amount()}) }
	each := func(p P, _ []byte, _ ringcore.Record) (int, bool, error) { return p.amount(), true, nil }
	return testcluster.Services(testcluster.Service("shop", 0, typed.Methods{
		payWith[P]("pay", nil).By(pay),
		payWith[P]("gob", gobCodec{}).By(pay),
		typed.Query[P, int]{Service: "shop", Name: "quote"}.By(func(_ *ringcore.Tx, p P) (int, error) { return p.amount(), nil }),
		typed.Cover[P, int]{Service: "shop", Name: "list"}.By(each),
		typed.Aggregate[P, int]{Service: "shop", Name: "sum", Reduce: typed.Sum[int]}.By(each),
		typed.Task[P, int]{Service: "shop", Name: "ship"}.By(func(context.Context, typed.Run, P) (int, error) { return 0, nil }),
		shipGift.By(func(tx *ringcore.Tx, _ nothing) (nothing, error) {
			return nothing{}, typed.Task[payment2, int]{Service: "shop", Name: "ship"}.Start(tx, payment2{Note: "gift"})
		}),
		swapReply.By(func(tx *ringcore.Tx, value []byte) ([]byte, error) {
			replies := tx.Map("\x00replies")
			before, _ := replies.Get([]byte("old"))
			replies.Put([]byte("old"), value)
			return before, nil
		}),
	}))
}

func TestRepeatsSurviveUpgradeAndRollback(t *testing.T) {
	story(t, 1, node.Config{WithoutKV: true}, func(t *testing.T, c *testcluster.Cluster) {
		items := map[string]int{"a": 1, "b": 2, "c": 3, "d": 4}
		post := func(method, id, body string, status int, want string) {
			t.Helper()
			wantAnswer(t, c, "POST shop/"+method+"/"+method+id, body, status, want, "Idempotency-Key", id)
		}
		firstCalls := func() {
			t.Helper()
			for _, method := range []string{"pay", "gob"} {
				post(method, "one", `{"cents":500,"items":{"a":1,"b":2,"c":3,"d":4}}`, 200, `{"n":500}`)
				post(method, "one", `{"items":{"d":4,"c":3,"b":2,"a":1}, "Cents":500}`, 200, `{"n":500}`)
				post(method, "one", `{"cents":500,"items":{"a":1,"b":2,"c":3,"d":4,"e":0}}`, 400, `"reason":"idempotency_key_reused"`)
			}
			for name, codec := range map[string]typed.Codec{"pay": nil, "gob": gobCodec{}} {
				paid, err := payWith[payment1](name, codec).Once("one").Do(t.Context(), c.Node(0), name+"one", payment1{500, items})
				again, errAgain := payWith[payment2](name, codec).Once("one").Do(t.Context(), c.Node(0), name+"one", payment2{Cents: 500, Items: items})
				if paid.N != 500 || again.N != 500 {
					t.Errorf("%s, from Go: %v, %v; %v, %v", name, paid, err, again, errAgain)
				}
			}
		}
		secondCalls := func() {
			t.Helper()
			for _, method := range []string{"pay", "gob"} {
				post(method, "two", `{"cents":7}`, 200, `{"n":7}`)
				post(method, "three", `{"cents":8,"note":"gift"}`, 200, `{"n":8}`)
				post(method, "two", `{"cents":7,"note":"gift"}`, 400, `"reason":"idempotency_key_reused"`)
			}
		}
		firstCalls()
		c.Restart(c.Node(0), shop[payment2]())
		firstCalls()
		secondCalls()
		c.Restart(c.Node(0), shop[payment1]())
		firstCalls()
		secondCalls()

		if _, err := payWith[payment1]("pay", nil).Once("two").Do(t.Context(), c.Node(0), "paytwo", payment1{}); !errors.Is(err, typed.ErrKeyReused) {
			t.Errorf("other arguments, from Go: %v", err)
		}
		post("pay", "four", `{"cents":"7"}`, 400, `must be a whole number`)
		_, err := payWith[payment1]("pay", nil).Once("").Do(t.Context(), c.Node(0), "ann", payment1{})
		c.WantError(err, "idempotency key is empty")
	}, shop[payment1]())
}

// Release 773a523 stores a reply behind the hash of the command as its gateway has encoded it.
func TestStoredRepliesKeepTheirForm(t *testing.T) {
	story(t, 1, node.Config{WithoutKV: true}, func(t *testing.T, c *testcluster.Cluster) {
		stored := func(args, reply string) []byte {
			sum := sha256.Sum256([]byte("\x03pay" + args))
			return append(sum[:16], reply...)
		}
		_, err := swapReply.Do(t.Context(), c.Node(0), "ann", stored(`{"cents":500,"items":null}`, `{"n":77}`))
		c.Must(err)
		wantAnswer(t, c, "POST shop/pay/ann", `{"cents":500}`, 200, `{"n":77}`, "Idempotency-Key", "old")
		wantAnswer(t, c, "POST shop/pay/ann", `{"cents":500,"note":"gift"}`, 400, "which has run", "Idempotency-Key", "old")

		wantAnswer(t, c, "POST shop/pay/bob", `{"cents": 5}`, 200, `{"n":5}`, "Idempotency-Key", "old")
		got, err := swapReply.Do(t.Context(), c.Node(0), "bob", nil)
		if want := stored(`{"note":"","cents":5,"due":"0001-01-01T00:00:00Z","items":null}`, `{"n":5}`); string(got) != string(want) {
			t.Errorf("stored %q, want %q: %v", got, want, err)
		}
	}, shop[payment2]())
}

// While a member lacks json-calls, the node that is asked encodes the arguments.
func TestRepeatsSurviveTheCapability(t *testing.T) {
	story(t, 1, node.Config{WithoutKV: true, Hold: map[string]int{header.JSONCapability: 0}}, func(t *testing.T, c *testcluster.Cluster) {
		for _, hold := range []map[string]int{nil, {header.JSONCapability: 0}} {
			wantAnswer(t, c, "POST shop/pay/ann", `{"cents": 5}`, 200, `{"n":5}`, "Idempotency-Key", "one")
			c.Restart(c.Node(0), shop[payment2](), func(s *testcluster.Spec) { s.Hold = hold })
		}
		wantAnswer(t, c, "POST shop/pay/ann", `{"cents": 5}`, 200, `{"n":5}`, "Idempotency-Key", "one")
		wantAnswer(t, c, "POST shop/pay/ann", `{"cents":null}`, 400, "null", "Idempotency-Key", "two")
	}, shop[payment1]())
}

func TestNewArgumentAtOldLeader(t *testing.T) {
	story(t, 2, node.Config{WithoutKV: true, Replicas: 1}, func(t *testing.T, c *testcluster.Cluster) {
		door := c.Restart(c.Node(0), shop[payment2]())
		c.AwaitHealthy()
		key := "k"
		for i := 0; c.LeaderOf("shop", "", key) == door; i++ {
			key = fmt.Sprint("k", i)
		}
		for _, route := range []string{"pay/" + key, "gob/" + key, "quote/" + key, "list", "sum"} {
			for body, want := range map[string]int{`{"cents":1}`: 200, `{"cents":1,"note":"gift"}`: 400} {
				if res, got := c.Request(door, "POST", "/v1/services/shop/"+route, body); res.StatusCode != want {
					t.Errorf("%s %s: %d %s, want %d", route, body, res.StatusCode, got, want)
				}
			}
		}
		for _, p := range []payment2{{Cents: 1}, {Cents: 1, Note: "gift"}} {
			_, err := payWith[payment2]("pay", nil).Do(t.Context(), door, key, p)
			c.Must(err)
		}
		wantAnswer(t, c, "GET /v1/cluster/status", "", 200, `the command \"pay\" ran without the argument \"note\"`)
		wantAnswer(t, c, "GET /v1/cluster/status", "", 200, "argument_ignored: 1,")

		_, err := shipGift.Do(t.Context(), door, key, nothing{})
		c.Must(err)
		c.AwaitIdle()
		wantAnswer(t, c, "GET /v1/cluster/status", "", 200, `the task \"ship\" ran without the argument \"note\"`)
	}, shop[payment1]())
}

package operate

import (
	"bufio"
	"bytes"
	"context"
	"encoding/gob"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/admin/request"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/vnodes"
)

type (
	amount struct {
		N int `json:"n"`
	}
	nothing  = struct{}
	gobCodec struct{}
)

func (gobCodec) Marshal(v any) ([]byte, error) {
	var b bytes.Buffer
	err := gob.NewEncoder(&b).Encode(v)
	return b.Bytes(), err
}

func (gobCodec) Unmarshal(b []byte, v any) error { return gob.NewDecoder(bytes.NewReader(b)).Decode(v) }

var (
	errOverdrawn = typed.NewError("overdrawn", 409)

	deposit = typed.Command[amount, amount]{Service: "bank", Name: "deposit"}
	byGob   = typed.Command[amount, amount]{Service: "bank", Name: "gob", Codec: gobCodec{}}
	settle  = typed.Command[amount, amount]{Service: "bank", Name: "settle", Internal: true}
	plan    = typed.Command[amount, nothing]{Service: "bank", Name: "plan"}
	balance = typed.Query[nothing, amount]{Service: "bank", Name: "balance"}
	times   = typed.Query[amount, int]{Service: "bank", Name: "times"}
	atLeast = typed.Cover[amount, amount]{Service: "bank", Name: "rich", Codec: gobCodec{}}
	total   = typed.Aggregate[amount, int]{Service: "bank", Name: "total", Reduce: typed.Sum[int]}

	accounts typed.Records[amount]
	bank     = testcluster.Service("bank", 0, typed.Methods{
		deposit.By(onDeposit), byGob.By(onDeposit),
		settle.By(func(tx *ringcore.Tx, a amount) (amount, error) {
			sum, err := onDeposit(tx, a)
			return sum, typed.Permanent(err)
		}),
		plan.By(func(tx *ringcore.Tx, a amount) (nothing, error) {
			return nothing{}, settle.At(tx, "settle", tx.Now().Add(5*time.Second), a)
		}),
		balance.By(func(tx *ringcore.Tx, _ nothing) (amount, error) {
			have, ok, err := accounts.Get(tx, tx.Key())
			if err == nil && !ok {
				err = ringcore.ErrNotFound
			}
			return have, err
		}),
		times.By(func(tx *ringcore.Tx, a amount) (int, error) {
			have, _, err := accounts.Get(tx, tx.Key())
			return have.N * a.N, err
		}),
		atLeast.By(func(a amount, _ []byte, r ringcore.Record) (amount, bool, error) {
			have, err := accounts.Parse(r.Value)
			if a.N < 0 {
				err = errOverdrawn
			}
			return have, have.N >= a.N, err
		}),
		total.By(func(a amount, _ []byte, r ringcore.Record) (int, bool, error) {
			have, err := accounts.Parse(r.Value)
			if a.N < 0 {
				err = errOverdrawn
			}
			return have.N, true, err
		}),
	})
)

func onDeposit(tx *ringcore.Tx, a amount) (amount, error) {
	have, _, err := accounts.Get(tx, tx.Key())
	if have.N += a.N; have.N < 0 {
		return have, fmt.Errorf("%s is %w by %d", tx.Key(), errOverdrawn, -have.N)
	}
	return have, errors.Join(err, accounts.Put(tx, tx.Key(), have))
}

// register is a vnode of bytes that lists its endpoints.
type register struct{ testcluster.Register }

func (register) Endpoints() []vnodes.Endpoint {
	return []vnodes.Endpoint{{Name: "set", Kind: vnodes.CommandEndpoint}, {Name: "get", Kind: vnodes.QueryEndpoint}}
}

var withBank = testcluster.Services(bank, testcluster.Service("register", 0, register{}), testcluster.Service("bytes", 0, testcluster.Register{}))

// wantAnswer sends "VERB PATH", with paths under /v1/services/ unless they begin with a slash. The answer must have
// the status, and want in its body.
func wantAnswer(t *testing.T, c *testcluster.Cluster, route, body string, status int, want string, headers ...string) {
	t.Helper()
	verb, path, _ := strings.Cut(route, " ")
	if path[0] != '/' {
		path = "/v1/services/" + path
	}
	if res, got := c.Request(c.Node(0), verb, path, body, headers...); res.StatusCode != status || !strings.Contains(got, want) {
		t.Errorf("%s %.50s: %d %.500s, want %d %s", route, body, res.StatusCode, got, status, want)
	}
}

func TestServicesAnswerOverHTTP(t *testing.T) {
	story(t, 3, node.Config{WithoutKV: true}, func(t *testing.T, c *testcluster.Cluster) {
		for _, x := range []struct {
			route, body string
			status      int
			want        string
		}{
			{"POST bank/deposit/ann", `{"n":5}`, 200, `{"n":5}`},
			{"POST bank/gob/ann", `{"n":2}`, 200, `{"n":7}`},
			{"POST bank/deposit/ann", "", 200, `{"n":7}`},
			{"GET bank/balance/ann?timeout=2s", "", 200, `{"n":7}`},
			{"GET bank/times/ann?args=" + url.QueryEscape(`{"n":3}`), "", 200, "21"},
			{"POST bank/times/ann", `{"n":2}`, 200, "14"},
			{"POST bank/deposit/%FF", `{"n":9}`, 200, `{"n":9}`},
			{"POST bank/rich", `{"n":7}`, 200, `[{"key":"ann","value":{"n":7}},{"key":"/w==","value":{"n":9},"encoding":"base64"}]`},
			{"POST bank/rich", `{"n":70}`, 200, `[]`},
			{"POST bank/total", "", 200, "16"},
			{"POST register/set/k", `{"any": [1]}`, 200, ""},
			{"GET register/get/k", "", 200, `{"any":[1]}`},
			{"GET bank", "", 200, `{"name":"settle","kind":"command","internal":true,"args":{"n":0},"reply":{"n":0}}`},
			{"GET bank/openapi.json", "", 200, `"operationId": "deposit"`},

			{"POST bank/deposit/ann", `{"n":-9}`, 409, `"code":"overdrawn","detail":"ann is overdrawn by 2"`},
			{"POST bank/rich", `{"n":-1}`, 409, `"code":"overdrawn"`},
			{"POST bank/total", `{"n":-1}`, 409, `"code":"overdrawn"`},
			{"GET bank/balance/bob", "", 404, `"code":"not_found"`},
			{"POST bank/deposit/ann", `{"n":1`, 400, "ends in the middle"},
			{"POST bank/deposit/ann", `{"n":1} 2`, 400, "something follows"},
			{"POST bank/deposit/ann", `{"m":1}`, 400, `there is no field \"m\"; valid ones look like {\"n\":0}`},
			{"POST bank/gob/ann", `{"n":"1"}`, 400, "must be a whole number"},
			{"POST bank/deposit/ann", strings.Repeat(" ", request.MaxArgs+1), 413, "too_large"},
			{"POST bank/deposit/ann?n=1", "", 400, `no parameter \"n\"`},
			{"POST bank/times/ann?args={}", "{}", 400, "both"},
			{"POST bank/deposit", `{"n":1}`, 400, "needs a key"},
			{"POST bank/deposit/", `{"n":1}`, 400, "needs a key"},
			{"POST bank/total/ann", "", 400, "takes no key"},
			{"GET bank/deposit/ann", "", 405, "only by POST"},
			{"GET bank/total", "", 405, "only by POST"},
			{"DELETE bank/balance/ann", "", 405, "only by GET, HEAD, POST"},
			{"POST bank/settle/ann", `{"n":1}`, 403, "internal_method"},
			{"POST bank/steal/ann", "", 404, "it has deposit, gob, plan"},
			{"POST bytes/set/k", "", 404, "it lists none"},
			{"POST bnak/deposit/ann", "", 404, "it has bank, bytes, register"},
			{"GET bank/balance/ann", "", 200, `{"n":7}`},
		} {
			wantAnswer(t, c, x.route, x.body, x.status, x.want)
		}
		for path, key := range map[string]string{"a/b": "a/b", "c%2Fd": "c/d", "e//..": "e//..", "%2E": ".", "%00+%20%25": "\x00+ %"} {
			wantAnswer(t, c, "POST bank/deposit/"+path, `{"n":3}`, 200, `{"n":3}`)
			if got, err := balance.Do(t.Context(), c.Node(1), key, nothing{}); err != nil || got.N != 3 {
				t.Errorf("the path %q did not reach the key %q: %v, %v", path, key, got, err)
			}
		}
		for _, on := range []typed.Caller{c.Node(1), typed.Client(c.Client(client.Config{}))} {
			if _, err := deposit.Do(t.Context(), on, "ann", amount{-9}); !errors.Is(err, errOverdrawn) || !errors.Is(err, ringcore.ErrService) {
				t.Errorf("through %T: %v", on, err)
			}
		}
	}, withBank)
}

func TestIdempotencyKeyOverHTTP(t *testing.T) {
	story(t, 3, node.Config{WithoutKV: true}, func(t *testing.T, c *testcluster.Cluster) {
		wantAnswer(t, c, "POST bank/deposit/ann", `{"n":5}`, 200, `{"n":5}`, "Idempotency-Key", "first")
		c.Kill(c.LeaderOf("bank", "", "ann"))
		wantAnswer(t, c, "POST bank/deposit/ann", `{ "n": 5 }`, 200, `{"n":5}`, "Idempotency-Key", `"first"`)
		wantAnswer(t, c, "POST bank/deposit/ann", `{"n":6}`, 400, "idempotency key", "Idempotency-Key", "first")
		wantAnswer(t, c, "POST bank/deposit/ann", `{"n":5}`, 400, "empty", "Idempotency-Key", "")
		wantAnswer(t, c, "POST bank/deposit/ann", `{"n":5}`, 200, `{"n":10}`, "Idempotency-Key", "second")
		wantAnswer(t, c, "POST register/set/k", `1`, 400, "does not support", "Idempotency-Key", "first")
	}, withBank)
}

func TestQueryIsFollowedOverHTTP(t *testing.T) {
	story(t, 3, node.Config{WithoutKV: true}, func(t *testing.T, c *testcluster.Cluster) {
		wantAnswer(t, c, "POST bank/deposit/ann", "", 400, "only queries", "Accept", "text/event-stream")
		wantAnswer(t, c, "GET bank/times/ann?args=1", "", 400, "must be an object", "Accept", "text/event-stream")

		leader := c.LeaderOf("bank", "", "ann")
		door := c.Others(leader)[0]
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		req, err := http.NewRequestWithContext(ctx, "GET", "http://"+door.Info().HTTPAddr+"/v1/services/bank/balance/ann", nil)
		c.Must(err)
		req.Header.Set("Accept", "text/event-stream")
		res, err := c.HTTP().Do(req)
		c.Must(err)
		defer res.Body.Close()
		lines := bufio.NewScanner(res.Body)
		await := func(want string) {
			t.Helper()
			for lines.Scan() && lines.Text() != want {
			}
			if lines.Text() != want {
				t.Fatalf("the stream ended before %q: %v", want, lines.Err())
			}
		}
		add := func() {
			_, err := deposit.Do(ctx, door, "ann", amount{1})
			c.Must(err)
		}
		await("event: problem")
		add()
		await(`data: {"n":1}`)
		await(": still here")
		c.Kill(leader)
		c.LeaderOf("bank", "", "ann")
		add()
		await(`data: {"n":2}`)
		c.Stop(door) // an open stream does not hold it up
	}, withBank)
}

func TestRolesOnServiceCalls(t *testing.T) {
	story(t, 1, node.Config{Storage: "memory"}, func(t *testing.T, c *testcluster.Cluster) {
		limited := func(role, service string) *caller {
			return addUserBy(t, c, admin.UserRequest{Name: role + "@" + service, Role: role, Services: []string{service}})
		}
		callers := []*caller{withToken(t, c, "none", ""), limited("admin", "register"), limited("read", "bank"), limited("write", "bank"), limited("admin", "bank")}
		for route, want := range map[string]string{
			"POST /v1/services/bank/deposit/k":     "401 403 403 200 200",
			"POST /v1/services/b%61nk/d%65posit/k": "401 403 403 200 200",
			"POST /v1/services/bank/times/k":       "401 403 200 200 200",
			"GET /v1/services/bank/times/k":        "401 403 200 200 200",
			"POST /v1/services/bank/total":         "401 403 200 200 200",
			"POST /v1/services/bank/settle/k":      "401 403 403 403 403",
			"GET /v1/services/bank/openapi.json":   "401 403 200 200 200",
			"GET /v1/parked/bank":                  "401 403 200 200 200",
			"POST /v1/parked/bank/drop":            "401 403 403 403 400",
		} {
			verb, path, _ := strings.Cut(route, " ")
			var got []string
			for _, who := range callers {
				got = append(got, fmt.Sprint(who.status(verb, path)))
			}
			if strings.Join(got, " ") != want {
				t.Errorf("%s: %v, want %s", route, got, want)
			}
		}
	}, testcluster.Secure, withBank)
}

func TestMethodsAreCounted(t *testing.T) {
	story(t, 2, node.Config{WithoutKV: true}, func(t *testing.T, c *testcluster.Cluster) {
		wantAnswer(t, c, "POST bank/deposit/ann", `{"n":1}`, 200, "", "Idempotency-Key", "first")
		for i := range 20 {
			if _, err := deposit.Do(t.Context(), c.Node(i%2), "ann", amount{-9}); !errors.Is(err, errOverdrawn) {
				t.Fatal(err)
			}
		}
		for _, line := range []string{
			`ringcore_method_calls_total{code="ok",kind="command",method="deposit",service="bank"} 1`,
			`ringcore_method_calls_total{code="overdrawn",kind="command",method="deposit",service="bank"} 10`,
			`ringcore_method_call_seconds_count{kind="command",method="deposit",service="bank"} 11`,
		} {
			wantAnswer(t, c, "GET /metrics", "", 200, line+"\n")
		}
		wantAnswer(t, c, "GET /v1/activity/bank", "", 200, `"errors":{"overdrawn":20}`)
		if status, err := c.Node(0).Admin().Status(t.Context()); err != nil || len(status.Failing) > 0 {
			t.Errorf("a service's refusals count as failures: %v, %v", status.Failing, err)
		}
		time.Sleep(70 * time.Second)
		wantAnswer(t, c, "GET /v1/activity/bank", "", 200, `{"name":"deposit","kind":"command","per_s":0,"errors_per_s":0,"p50_us":0,"p99_us":0}`)
	}, withBank)
}

func TestParkedCallsAreRetriedAndDropped(t *testing.T) {
	story(t, 3, node.Config{WithoutKV: true}, func(t *testing.T, c *testcluster.Cluster) {
		for _, key := range []string{"ann", "bob", "cy"} {
			wantAnswer(t, c, "POST bank/plan/"+key, `{"n":-2}`, 200, "")
			time.Sleep(100 * time.Millisecond)
			c.AwaitIdle()
		}
		wantAnswer(t, c, "GET /v1/activity/bank", "", 200, `"timers":3`)
		wantAnswer(t, c, "GET /v1/pending/bank?key=bob", "", 200, `"kind":"timer","service":"bank","key":"bob","name":"settle","method":"settle","args":{"n":-2}`)
		wantAnswer(t, c, "GET /v1/pending/bytes", "", 200, `"total":0`)
		wantAnswer(t, c, "GET /v1/pending/bnak", "", 404, "no service")
		time.Sleep(6 * time.Second)
		c.Kill(c.LeaderOf("bank", "", "ann"))
		awaitView(t, c, c.Node(0), "/v1/activity/bank", func(a admin.ActivityView) bool { return a.Parked == 3 && a.Timers == 0 })
		wantAnswer(t, c, "GET /v1/cluster/status", "", 200, "service bank has parked calls (3)")

		var parked admin.DeferredView
		_, body := c.Request(c.Node(0), "GET", "/v1/parked/bank?limit=1", "")
		if json.Unmarshal([]byte(body), &parked) != nil || parked.Total != 3 || len(parked.Calls) != 1 || !strings.Contains(parked.Calls[0].Error, "ann is overdrawn") {
			t.Fatal(body)
		}
		ann := parked.Calls[0].ID
		wantAnswer(t, c, "POST bank/deposit/ann", `{"n":10}`, 200, "")
		wantAnswer(t, c, "POST /v1/parked/bank/drop", `{"ids":["`+ann+`","0-0"]}`, 404, "nothing was changed")
		wantAnswer(t, c, "POST /v1/parked/bank/retry", `{"ids":["`+ann+`"]}`, 200, `{"calls":1}`)
		awaitView(t, c, c.Node(0), "/v1/services/bank/balance/ann", func(a amount) bool { return a.N == 8 })
		wantAnswer(t, c, "POST /v1/parked/bank/drop", `{"all":true}`, 200, `{"calls":2}`)
		wantAnswer(t, c, "GET /v1/parked/bank", "", 200, `{"calls":[],"total":0,"complete":true}`)
	}, withBank)
}

// n2 goes on leading, and the replicas on n1 cannot catch up with it. They are as good as any others for a quorum.
func TestListingDoesNotWaitForALeaderBehindABrokenLink(t *testing.T) {
	const keys = 50
	testcluster.Simulate(t, 3, node.Config{Partitions: 8, Services: []ringcore.Service{bank}}, func(t *testing.T, c *testcluster.Cluster) {
		for i := range keys {
			_, err := deposit.Do(t.Context(), c.Node(0), fmt.Sprint(i), amount{1})
			c.Must(err)
		}
		c.AwaitIdle()
		c.Cut(c.Node(0), c.Node(1))
		time.Sleep(5 * time.Second) // until both ends have noticed
		for i := range keys {
			_, err := deposit.Do(t.Context(), c.Node(2), fmt.Sprint(i), amount{1})
			c.Must(err)
		}
		for i, n := range c.Nodes() {
			status, err := n.Admin().Status(t.Context())
			c.Must(err)
			if isAnEnd := i < 2; status.Healthy == isAnEnd {
				t.Errorf("%s says %s: %q", n.Name(), status.Level, status.Reasons)
			}
			began := time.Now()
			items, listErr := atLeast.All(t.Context(), n, amount{2})
			sum, sumErr := total.Do(t.Context(), n, amount{})
			c.Must(errors.Join(listErr, sumErr))
			if took := time.Since(began); len(items) != keys || sum != 2*keys || took > 2*time.Second {
				t.Errorf("%s has listed %d keys with a sum of %d in %v", n.Name(), len(items), sum, took)
			}
		}
	})
}

// Such a listing reads one replica. Indexes, rollback-check and operators act on it.
func TestPendingCallsAreAllListedBesideABrokenLink(t *testing.T) {
	const keys = 50
	testcluster.Simulate(t, 3, node.Config{Partitions: 8, Services: []ringcore.Service{bank}}, func(t *testing.T, c *testcluster.Cluster) {
		c.Cut(c.Node(0), c.Node(1))
		time.Sleep(5 * time.Second) // until both ends have noticed
		for i := range keys {
			_, err := plan.Do(t.Context(), c.Node(2), fmt.Sprint(i), amount{1})
			c.Must(err)
		}
		for _, n := range c.Nodes() {
			var pending admin.DeferredView
			c.Must(c.TrySend(t.Context(), n, http.MethodGet, "/v1/pending/bank", nil, &pending))
			if pending.Total != keys || !pending.Complete {
				t.Errorf("%s lists %d timers, and complete is %v", n.Name(), pending.Total, pending.Complete)
			}
		}
	})
}

// An operator needs the calls most when the nodes are down, since one of the calls may be the cause.
func TestPendingCallsAreListedAsIncompleteWithoutAMajority(t *testing.T) {
	const keys = 50
	testcluster.Simulate(t, 3, node.Config{Partitions: 64, Services: []ringcore.Service{bank}}, func(t *testing.T, c *testcluster.Cluster) {
		for i := range keys {
			_, err := plan.Do(t.Context(), c.Node(0), fmt.Sprint(i), amount{1})
			c.Must(err)
		}
		survivor := c.Node(0)
		list := func() (pending admin.DeferredView) {
			c.Must(c.TrySend(t.Context(), survivor, http.MethodGet, "/v1/pending/bank", nil, &pending))
			return pending
		}
		if pending := list(); pending.Total != keys || !pending.Complete {
			t.Fatalf("with all nodes, it lists %d timers, and complete is %v", pending.Total, pending.Complete)
		}
		for _, n := range c.Others(survivor) {
			c.Kill(n)
		}
		testcluster.Eventually(t, "the survivor takes the others for down", func() error {
			if down := survivor.Parts().Live.Down(); len(down) != 2 {
				return fmt.Errorf("only %v", down)
			}
			return nil
		})
		began := time.Now()
		if pending := list(); pending.Total != keys || pending.Complete {
			t.Errorf("it lists %d timers, and complete is %v", pending.Total, pending.Complete)
		}
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("the listing takes %v", took)
		}
	})
}

// A node that is cut off still lists the call as parked, although the others have retried it.
func TestParkIsNotConfirmedFromAStaleCopy(t *testing.T) {
	testcluster.Simulate(t, 3, node.Config{Partitions: 8, Services: []ringcore.Service{bank}}, func(t *testing.T, c *testcluster.Cluster) {
		cutOff, other := c.Node(0), c.Node(1)
		_, err := plan.Do(t.Context(), other, "a", amount{1})
		c.Must(err)
		var pending admin.DeferredView
		c.Must(c.TrySend(t.Context(), other, http.MethodGet, "/v1/pending/bank", nil, &pending))
		ids := []string{pending.Calls[0].ID}
		park := func() (done admin.Withdrawn, err error) {
			err = c.TrySend(t.Context(), cutOff, http.MethodPost, "/v1/pending/bank/park", admin.WithdrawRequest{IDs: ids}, &done)
			return done, err
		}
		for range 2 { // it may be parked already
			if done, err := park(); err != nil || done.Calls != 1 {
				t.Fatalf("with all nodes, park answers %+v, %v", done, err)
			}
		}
		c.AwaitIdle()

		c.Isolate(cutOff)
		testcluster.Eventually(t, "the others retry the call", func() error {
			return c.TrySend(t.Context(), other, http.MethodPost, "/v1/parked/bank/retry", admin.UnparkRequest{IDs: ids}, new(admin.Unparked))
		})
		testcluster.Eventually(t, "the node takes the others for down", func() error {
			if down := cutOff.Parts().Live.Down(); len(down) != 2 {
				return fmt.Errorf("only %v", down)
			}
			return nil
		})
		if done, err := park(); err == nil || !strings.Contains(err.Error(), "could not be read, so nothing was changed") {
			t.Errorf("the call is pending, and park answers %+v, %v", done, err)
		}
	})
}

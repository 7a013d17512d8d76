package applications

import (
	"fmt"
	"iter"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/services/enduser"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
)

// A diary counts its entries. Each reply names its caller and that count, as "ann:3".
type diaryEntry struct{ Text string }

var (
	diaryWrite   = typed.Command[diaryEntry, string]{Service: "diary", Name: "write", Public: true}
	diaryForward = typed.Command[string, string]{Service: "diary", Name: "forward", Public: true} // writes to another key
	diaryRead    = typed.Query[struct{}, string]{Service: "diary", Name: "read", Public: true}
	diaryOwn     = typed.Stream[string]{Service: "diary", Name: "own", Public: true} // the caller's entries
	diaryErase   = typed.Command[struct{}, string]{Service: "diary", Name: "secret_erase"}
	diaryAudit   = typed.Query[struct{}, string]{Service: "diary", Name: "secret_audit"}
)

func diaryEntries(tx *ringcore.Tx) typed.Map[string] {
	return typed.Map[string]{Name: "of " + tx.Caller()}
}

func diaryReply(tx *ringcore.Tx, count int, _ struct{}) (string, error) {
	return fmt.Sprint(tx.Caller(), ":", count), nil
}

// diaryWith is a release that declares its command for writing as given.
func diaryWith(write typed.Command[diaryEntry, string]) testcluster.Option {
	diary := typed.Service("diary",
		write.By(typed.Update(func(tx *ringcore.Tx, count *int, _ diaryEntry) (string, error) {
			*count++
			reply := fmt.Sprint(tx.Caller(), ":", *count)
			return reply, diaryEntries(tx).Put(tx, fmt.Sprintf("%02d", *count), reply)
		})),
		diaryForward.By(func(tx *ringcore.Tx, to string) (string, error) { return "", write.Send(tx, to, diaryEntry{}) }),
		diaryRead.By(typed.Read(diaryReply)),
		diaryAudit.By(typed.Read(diaryReply)),
		diaryOwn.By(func(tx *ringcore.Tx, from string) (iter.Seq2[string, string], error) {
			return diaryEntries(tx).Ascend(tx, from, ""), nil
		}),
		diaryErase.By(func(tx *ringcore.Tx, _ struct{}) (string, error) {
			tx.Purge()
			return "", nil
		}),
	)
	return testcluster.Services(diary)
}

var diaryConfig = node.Config{WithoutKV: true, Partitions: 8, HTTPOrigins: []string{"https://app.example"}}

// diaryRepeat makes the same calls each time, all with one idempotency key or with keys that might be taken for it.
func diaryRepeat(d *publicDoor) {
	d.t.Helper()
	d.want("ann", "POST diary/write/k", `{"Text":"a"}`, 200, `"ann:1"`, "Idempotency-Key", "one")
	d.want("bob", "POST diary/write/k", `{"Text":"a"}`, 200, `"bob:2"`, "Idempotency-Key", "one")
	d.want("cy", "POST diary/write/k", `{"Text":"b"}`, 200, `"cy:3"`, "Idempotency-Key", "one")
	d.want("anno", "POST diary/write/k", `{"Text":"a"}`, 200, `"anno:4"`, "Idempotency-Key", "ne")
	d.want("ann", "POST diary/write/k", `{"Text":"b"}`, 400, "idempotency_key_reused", "Idempotency-Key", "one")
	for i, id := range []string{"one", "\x03annone"} {
		got, err := diaryWrite.Once(id).Do(d.t.Context(), d.c.Node(0), "k", diaryEntry{"a"})
		if want := fmt.Sprint(":", 5+i); got != want {
			d.t.Errorf("trusted code with the key %q: %q, %v, want %q", id, got, err, want)
		}
	}
}

func TestEndUsersSeeOnlyTheirOwnReplies(t *testing.T) {
	testcluster.Simulate(t, 3, diaryConfig, func(t *testing.T, c *testcluster.Cluster) {
		leader := c.LeaderOf("diary", "", "k")
		d := openPublicDoor(t, c, c.Others(leader)[0])
		diaryRepeat(d)
		ann := d.follow("ann", "diary/read/k")
		bob := d.follow("bob", "diary/read/k")
		annsOwn := d.follow("ann", "diary/own/k")
		bobsOwn := d.follow("bob", "diary/own/k")
		ann.want(`"ann:6"`)
		bob.want(`"bob:6"`)
		annsOwn.want(`"ann:1"`)
		bobsOwn.want(`"bob:2"`)
		count := 6
		write := func(user string, own publicStream) {
			t.Helper()
			time.Sleep(time.Second) // all subscribers wait at the leader
			count++
			d.want(user, "POST diary/write/k", "", 200, fmt.Sprint(user, ":", count))
			own.want(fmt.Sprint(user, ":", count))
			ann.want(fmt.Sprint("ann:", count))
			bob.want(fmt.Sprint("bob:", count))
			diaryRepeat(d)
		}
		write("ann", annsOwn)

		c.Kill(leader)
		c.LeaderOf("diary", "", "k")
		write("bob", bobsOwn)

		c.Restart(leader)
		c.Settle()
		c.Resize(16)
		write("ann", annsOwn)
		d.follow("ann", "diary/own/k", "Last-Event-ID", "07").want(`"ann:9"`)

		dir := filepath.Join(testenv.MemoryDir(t), "backup")
		c.Must(c.TryBackup(c.Node(0), dir, ""))
		site := c.Site(1, diaryConfig, diaryWith(diaryWrite))
		c.Must(site.TryRestore(site.Node(0), dir))
		restored := openPublicDoor(t, site, site.Node(0))
		diaryRepeat(restored)

		_, err := diaryErase.Do(t.Context(), site.Node(0), "k", struct{}{})
		c.Must(err)
		restored.want("bob", "POST diary/write/k", `{"Text":"a"}`, 200, `"bob:1"`, "Idempotency-Key", "one")
	}, diaryWith(diaryWrite))
}

func TestOnlyAuthenticateSetsTheCaller(t *testing.T) {
	testcluster.Simulate(t, 1, diaryConfig, func(t *testing.T, c *testcluster.Cluster) {
		n := c.Node(0)
		d := openPublicDoor(t, c, n)
		asBob := func(call ringcore.Call, err error) ringcore.Call {
			c.Must(err)
			call.Body, err = header.WithUser("bob", call.Body)
			c.Must(err)
			return call
		}
		write := asBob(diaryWrite.Call("k", diaryEntry{}))
		read := asBob(diaryRead.Call("k", struct{}{}))

		headers := []string{"Caller", "bob", "X-Ringcore-Caller", "bob", "X-Forwarded-User", "bob", "Authorization", "Bearer bob"}
		d.want("ann", "POST diary/write/k", "", 200, `"ann:1"`, headers...)
		d.want("ann", "POST diary/write/k?caller=bob", "", 400, "caller")
		d.want("ann", "POST diary/write/k", `{"Caller":"bob"}`, 400, "Caller")
		d.want("ann", "POST diary/write/k", string(write.Body), 400, "arguments")
		d.want("ann", "POST diary/%00end-user/k", "", 404, "unknown_method")

		_, got := c.Request(n, "POST", "/v1/services/diary/write/k", "", append(headers, "Cookie", "user=bob")...)
		c.Must(testcluster.Mentions(got, `":2"`))
		_, got = c.Request(n, "POST", "/v1/services/diary/write/k", string(write.Body))
		c.Must(testcluster.Mentions(got, "bad_request"))

		const refusal = "names an end user"
		for _, on := range []typed.Caller{n, typed.Client(c.Client(client.Config{}))} {
			_, err := on.Command(t.Context(), "diary", write)
			c.WantError(err, refusal)
			_, err = on.Query(t.Context(), "diary", read)
			c.WantError(err, refusal)
		}
		n.Commands(t.Context(), "diary", []ringcore.Call{write}, func(_ int, _ []byte, err error) { c.WantError(err, refusal) })
		c.Must(testcluster.Mentions(diaryAwaitAsClient(t, c, read), refusal))
		d.want("ann", "GET diary/read/k", "", 200, `"ann:2"`)

		// A message is trusted code, whoever has caused it.
		d.want("ann", "POST diary/forward/k", `"other"`, 200, "")
		for e, err := range diaryOwn.Follow(t.Context(), n, "other", "") {
			if e.Value != ":1" {
				t.Errorf("a message has written %q: %v", e.Value, err)
			}
			break
		}
	}, diaryWith(diaryWrite))
}

func TestPublicDoorHasOnlyPublicMethods(t *testing.T) {
	testcluster.Simulate(t, 1, diaryConfig, func(t *testing.T, c *testcluster.Cluster) {
		d := openPublicDoor(t, c, c.Node(0))
		for _, request := range []string{
			"POST diary/secret_erase/k", "GET diary/secret_audit/k", "GET kv/get/k",
			"GET /", "GET /metrics", "GET /v1/services", "GET /v1/pending/diary", "GET /debug/pprof/", "POST /v1/node/drain",
		} {
			d.want("ann", request, "", 404, "")
		}
		for request, status := range map[string]int{"GET diary": 200, "GET diary/openapi.json": 200, "GET diary/nothing/k": 404} {
			if got := d.want("ann", request, "", status, "write"); strings.Contains(got, "secret") {
				t.Errorf("%s shows a method that is not public: %s", request, got)
			}
			d.want("", request, "", 401, "unauthenticated")
		}

		const write = "POST diary/write/k"
		d.want("", write, "", 401, "log in first")
		d.want("expired", write, "", 401, "the session has expired")
		d.want("unknown", write, "", 401, "unauthenticated")
		d.want("banned", write, "", 403, "forbidden")
		d.want("outage", write, "", 503, "unavailable")
		d.want("hasty", write, "", 429, "slow_down")
		d.want(strings.Repeat("n", 256), write, "", 400, "1 to 255")
		d.want("ann", write, "", 403, "cross_origin", "Origin", "https://other.example", "Sec-Fetch-Site", "cross-site")
		d.want("", "OPTIONS diary/write/k", "", 204, "", "Origin", "https://app.example")
		d.want("ann", write, "", 200, `"ann:1"`, "Origin", "https://app.example", "Sec-Fetch-Site", "cross-site")
		_, metrics := c.Request(c.Node(0), "GET", "/metrics", "")
		c.Must(testcluster.Mentions(metrics, `{route="public /v1/services/",status="429"} 1`))

		stream := d.follow("ann", "diary/read/k")
		stream.want(`"ann:1"`)
		began := time.Now()
		c.Must(d.server.Shutdown(t.Context()))
		stream.want(publicStreamEnd)
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("a stream has held up its server's shutdown for %v", took)
		}

		both := diaryWrite
		both.Internal = true
		_, err := c.TryOpen(diaryWith(both))
		c.WantError(err, "write", "both Public and Internal")
	}, diaryWith(diaryWrite))
}

func TestEndUsersAmongMixedVersions(t *testing.T) {
	cfg := diaryConfig
	cfg.Replicas = 1
	testcluster.Simulate(t, 2, cfg, func(t *testing.T, c *testcluster.Cluster) {
		leader := c.LeaderOf("diary", "", "k")
		d := openPublicDoor(t, c, c.Others(leader)[0])
		deploy := func(write typed.Command[diaryEntry, string], capability int) {
			leader = c.Restart(leader, diaryWith(write), func(s *testcluster.Spec) { s.Hold = map[string]int{enduser.Capability: capability} })
			c.Settle()
			time.Sleep(time.Second)
		}
		d.want("ann", "POST diary/write/k", "", 200, `"ann:1"`, "Idempotency-Key", "one")

		deploy(diaryWrite, 0)
		d.want("ann", "POST diary/write/k", "", 501, enduser.Capability)
		d.want("ann", "GET diary/read/k", "", 501, enduser.Capability)

		private := diaryWrite
		private.Public = false
		deploy(private, 1)
		d.want("ann", "POST diary/write/k", "", 501, "not public")
		d.want("ann", "POST diary/write/k", "", 501, "not public", "Idempotency-Key", "one")
		d.want("ann", "GET diary/read/k", "", 200, `"ann:1"`)
	}, diaryWith(diaryWrite))
}

// diaryAwaitAsClient sends a wire.OpAwait, which package client does only after its query has been answered.
func diaryAwaitAsClient(t *testing.T, c *testcluster.Cluster, call ringcore.Call) string {
	conn, err := c.Dial(t.Context(), "tcp", c.Node(0).Info().Addr)
	c.Must(err)
	defer conn.Close()
	hello, err := wire.EncodeHello(&wire.Hello{Versions: [2]int{wire.Version, wire.Version}})
	c.Must(err)
	_, err = conn.Write(wire.AppendFrame([]byte{wire.ConnClient}, &wire.Header{Kind: wire.KindHello}, hello))
	c.Must(err)
	_, err = wire.ReadHello(conn, wire.MaxBody)
	c.Must(err)
	head := wire.Header{Kind: wire.KindRequest, ID: 1, Op: wire.OpAwait, Service: wire.ServiceID("diary")}
	_, err = conn.Write(wire.AppendFrame(nil, &head, wire.AppendCall(nil, &call)))
	c.Must(err)
	reply, err := wire.ReadFrame(conn, wire.MaxBody)
	c.Must(err)
	return string(reply.Body)
}

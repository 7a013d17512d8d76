package stories

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/typed"
)

// tenant is a bucket of the service "files".
type tenant string

func (b tenant) command(name string) typed.Command[int, none] {
	return typed.Command[int, none]{Service: "files", Name: name, Options: typed.Options{Bucket: string(b)}}
}

func (b tenant) get() typed.Query[none, int] {
	return typed.Query[none, int]{Service: "files", Name: "get", Options: typed.Options{Bucket: string(b)}}
}

func (b tenant) partition(key string) ring.Partition {
	return ring.Locate(ring.HashKey(string(b), []byte(key)), 8)
}

// fileMethods are declared with the bucket b. Only "note" leaves the state alone.
func fileMethods[S ~struct{ Amount int }](b tenant) typed.Methods {
	simple := func(name string, fn func(*ringcore.Tx, int)) typed.Method {
		return b.command(name).By(func(tx *ringcore.Tx, n int) (none, error) {
			fn(tx, n)
			return none{}, nil
		})
	}
	return typed.Methods{
		b.get().By(typed.Read(func(_ *ringcore.Tx, s S, _ none) (int, error) { return euros(s).Amount, nil })),
		b.command("add").By(typed.Update(func(_ *ringcore.Tx, s *S, n int) (none, error) {
			*s = S{euros(*s).Amount + n}
			return none{}, nil
		})),
		simple("put", func(tx *ringcore.Tx, n int) { tx.Fail(typed.Records[S]{}.Put(tx, tx.Key(), S{n})) }),
		simple("delete", func(tx *ringcore.Tx, _ int) { tx.Delete(tx.Key()) }),
		simple("purge", func(tx *ringcore.Tx, _ int) { tx.Purge() }),
		simple("scan", func(tx *ringcore.Tx, _ int) { tx.Ascend(tx.Key(), func([]byte, ringcore.Record) bool { return false }) }),
		simple("note", func(tx *ringcore.Tx, _ int) { tx.Map("notes").Put(nil, []byte("x")) }),
		simple("send", func(tx *ringcore.Tx, n int) {
			tx.Fail(tenant(tx.Bucket()).command("put").Send(tx, string(tx.Key()), n))
		}),
	}
}

func files(declared tenant, more ...typed.Method) []ringcore.Service {
	return []ringcore.Service{typed.Service("files", append(fileMethods[euros](declared), more...)...)}
}

// sharedKey returns a key that is in one partition for both buckets, in rings of up to 32.
func sharedKey(a, b tenant) string {
	for i := 0; ; i++ {
		key := fmt.Appendf(nil, "k-%s-%s-%d", a, b, i)
		if ring.Locate(ring.HashKey(string(a), key), 32) == ring.Locate(ring.HashKey(string(b), key), 32) {
			return string(key)
		}
	}
}

func (s *site) wantFile(b tenant, key string, want int) {
	s.t.Helper()
	if got, err := b.get().Do(s.t.Context(), s.Node(0), key, none{}); got != want || err != nil {
		s.t.Fatalf("key %s of bucket %q has %d, %v; want %d", key, b, got, err, want)
	}
}

// wantLockedOut fails unless the bucket can neither read nor change the key's state.
func (s *site) wantLockedOut(b tenant, key string) {
	s.t.Helper()
	for _, name := range []string{"put", "add", "delete", "purge", "scan"} {
		_, err := b.command(name).Do(s.t.Context(), s.Node(0), key, 99)
		s.WantError(err, "another bucket")
	}
	_, err := b.get().Do(s.t.Context(), s.Node(0), key, none{})
	s.WantError(err, "another bucket")
}

// plantUnmarked stores a state as releases did that noted no bucket.
func (s *site) plantUnmarked(b tenant, key string) {
	s.t.Helper()
	var end error
	_, err := s.Node(0).Admin().Restore(s.t.Context(), "files", int(b.partition(key)), 8, func() (wire.Item, error) {
		err := end
		end = io.EOF
		return wire.Item{Key: []byte(key), Stamp: wire.Stamp{Time: 1, Node: 1, ID: 1}, Value: []byte(`{"Amount":5}`)}, err
	})
	s.Must(err)
}

func (s *site) wantBucketWarning(want bool) {
	s.t.Helper()
	if status, _ := s.run(s.t.Context(), "cluster", "status"); strings.Contains(status, "second_bucket") != want {
		s.t.Fatalf("a warning of a second bucket is wanted: %t; the status is %s", want, status)
	}
}

func TestStateIsClosedToOtherBuckets(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		simulateRelease(t, nodes, files(""), func(_ *testing.T, s *site) {
			for _, pair := range [][2]tenant{{"acme", ""}, {"", "acme"}, {"acme", "globex"}} {
				owner, other := pair[0], pair[1]
				key := sharedKey(owner, other)
				do(s, other.command("delete"), key, 0)
				do(s, owner.command("put"), key, 5)
				s.wantLockedOut(other, key)
				do(s, other.command("note"), key, 0)
				do(s, other.command("send"), key, 99)
				s.AwaitIdle()
				s.ok("service parked files "+key, "another bucket")
				for _, method := range []string{http.MethodGet, http.MethodDelete} {
					_, body := s.Request(s.Node(0), method, "/v1/state/files?key="+key+"&bucket="+string(other), "")
					s.Must(testcluster.Mentions(body, "another bucket"))
				}
				s.deploy(files("")[0], s.LeaderOf("files", string(owner), key))
				s.wantLockedOut(other, key)
				s.wantFile(owner, key, 5)
				do(s, owner.command("purge"), key, 0)
				do(s, other.command("add"), key, 7)
				s.wantFile(other, key, 7)
			}
		})
	}
}

func TestLeaderlessStateIsClosedToOtherBuckets(t *testing.T) {
	highest := typed.Mergeable[euros]{Merge: func(a, b euros) euros { return euros{max(a.Amount, b.Amount)} }}
	service := testcluster.Service("files", 0, highest.Vnode(fileMethods[euros]("")...))
	simulateRelease(t, 3, []ringcore.Service{service}, func(t *testing.T, s *site) {
		key := sharedKey("acme", "")
		put := tenant("acme").command("put")
		put.Quorum = ringcore.All
		do(s, put, key, 5)
		for _, n := range s.Nodes() {
			_, err := tenant("").command("put").Do(t.Context(), n, key, 99)
			s.WantError(err, "another bucket")
			_, err = tenant("").get().Do(t.Context(), n, key, none{})
			s.WantError(err, "another bucket")
		}
		s.wantFile("acme", key, 5)
	})
}

func TestSecondBucketWarnsAtItsFirstCall(t *testing.T) {
	simulateRelease(t, 3, files(""), func(t *testing.T, s *site) {
		do(s, tenant("acme").command("add"), "ann", 5)
		do(s, tenant("globex").command("note"), "bob", 0)
		s.Request(s.Node(0), http.MethodGet, "/v1/state/files?key=bob", "")
		s.wantBucketWarning(false)
		key := "bob"
		for i := 0; i < 20 && s.LeaderOf("files", "globex", key) == s.LeaderOf("files", "acme", "ann"); i++ {
			key = testcluster.Key(i)
		}
		if _, err := tenant("globex").get().Do(t.Context(), s.Node(0), key, none{}); !errors.Is(err, ringcore.ErrNotFound) {
			t.Fatal(err)
		}
		s.wantBucketWarning(true)
	})
}

func TestSecondBucketWarnsAfterARestart(t *testing.T) {
	simulateRelease(t, 1, files(""), func(_ *testing.T, s *site) {
		do(s, tenant("acme").command("add"), "ann", 5)
		_, copies := s.Request(s.Node(0), http.MethodGet, "/v1/explain?service=files&bucket=acme&key=ann", "")
		s.Must(testcluster.Mentions(copies, `"by":"n1"`)) // the mark has half of its id
		s.deploy(files("")[0], s.Node(0))
		do(s, tenant("globex").command("add"), "bob", 5)
		s.Must(testcluster.Mentions(s.Warnings(), "globex", "one bucket"))
	})
}

func TestBucketsWithDisjointKeysGoOn(t *testing.T) {
	release := typed.Service("files", append(fileMethods[cents](""), tenant("acme").command("idle").By(
		func(*ringcore.Tx, int) (none, error) { return none{}, nil }))...)
	simulateRelease(t, 1, []ringcore.Service{release}, func(_ *testing.T, s *site) {
		keys := map[tenant]string{"acme": sharedKey("acme", ""), "": sharedKey("", "acme")}
		for b, key := range keys {
			s.plantUnmarked(b, key)
		}
		s.ok("service migrate files", "rewritten: 2") // it guesses their buckets, and must not note its guess
		s.wantBucketWarning(false)
		for b, key := range keys {
			do(s, b.command("add"), key, 1)
			s.wantFile(b, key, 501)
		}
		s.wantBucketWarning(true)
		s.wantLockedOut("", keys["acme"])
	})
}

func TestIndexLeavesOtherBucketsTheirMaps(t *testing.T) {
	index := typed.Index[euros]{Service: "files", Name: "all", Bucket: "acme"}
	release := files("acme", index.By(func(euros) []typed.Term { return nil }))
	simulateRelease(t, 1, release, func(_ *testing.T, s *site) {
		key := sharedKey("acme", "")
		do(s, tenant("acme").command("add"), key, 5)
		do(s, tenant("").command("note"), key, 0)
		s.wantBucketWarning(false)
		s.wantLockedOut("", key)
	})
}

const fileCount = 24

// wantAcmesFiles checks the states of the resize stories.
func (s *site) wantAcmesFiles() {
	s.t.Helper()
	s.wantLockedOut("", sharedKey("acme", ""))
	for i := range fileCount {
		s.wantFile("acme", testcluster.Key(i), 5)
	}
}

func (s *site) anotherOf(nodes, partitions int) *site {
	other := *s
	other.cfg.Partitions = partitions
	other.Cluster = s.Site(nodes, other.cfg)
	other.endpoint = other.Node(0).Info().HTTPAddr
	return &other
}

func TestDeclaredBucketThroughResizeAndStandby(t *testing.T) {
	simulateRelease(t, 1, files("acme"), func(_ *testing.T, a *site) {
		for i := range fileCount {
			a.plantUnmarked("acme", testcluster.Key(i))
		}
		a.ok("backup URL.full")
		larger := a.anotherOf(1, 16)
		larger.ok("restore URL.full")
		do(larger, tenant("acme").command("put"), sharedKey("acme", ""), 5)
		larger.wantAcmesFiles()

		stopArchiver := a.start("backup URL --follow")
		standby := a.anotherOf(3, 8)
		stopImporter := standby.start("standby follow URL")
		a.Resize(16)
		do(a, tenant("acme").command("put"), sharedKey("acme", ""), 5)
		a.wantBucketWarning(false)
		a.wantAcmesFiles()
		archived()
		standby.ok("standby wait")
		stopArchiver()
		stopImporter()
		standby.ok("standby promote --stopped --accept-loss")
		standby.wantAcmesFiles()
	})
}

func TestCallersBucketThroughResizeAndRestore(t *testing.T) {
	simulateRelease(t, 3, files(""), func(_ *testing.T, a *site) {
		do(a, tenant("acme").command("put"), sharedKey("acme", ""), 5)
		for i := range fileCount {
			do(a, tenant("acme").command("add"), testcluster.Key(i), 5)
		}
		a.Resize(16)
		a.wantAcmesFiles()
		a.ok("backup URL")
		a.anotherOf(1, 8).exits(base.ExitRefused, "restore URL", "nothing was restored", "Bucket")
		larger := a.anotherOf(3, 32)
		larger.ok("restore URL")
		larger.wantAcmesFiles()
	})
}

func TestSmallerStandbyGoesOnOnceTheBucketIsDeclared(t *testing.T) {
	simulateRelease(t, 1, files(""), func(_ *testing.T, a *site) {
		do(a, tenant("acme").command("put"), sharedKey("acme", ""), 5)
		stopArchiver := a.start("backup URL --follow")
		standby := a.anotherOf(1, 8)
		stopImporter := standby.start("standby follow URL")
		archived()
		standby.ok("standby wait")
		a.Resize(16)
		for i := range fileCount {
			do(a, tenant("acme").command("add"), testcluster.Key(i), 5)
		}
		archived()
		archived()
		a.Must(testcluster.Mentions(stopImporter(), "declare all its commands with that Bucket"))
		standby.deploy(files("acme")[0], standby.Node(0))
		stopImporter = standby.start("standby follow URL")
		standby.ok("standby wait")
		stopArchiver()
		stopImporter()
		standby.ok("standby promote --stopped --accept-loss")
		standby.wantAcmesFiles()
	})
}

package applications

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
)

// indexedItem is the state of a key of the service items. The zero value purges the key.
type indexedItem struct{ Tags, Rank string }

var (
	indexSet    = typed.Command[indexedItem, bool]{Service: "items", Name: "set"}
	indexStray  = typed.Command[string, bool]{Service: "items", Name: "stray"}
	indexTagged = typed.Cover[string, string]{Service: "items", Name: "tagged"}
	indexByTag  = typed.Index[indexedItem]{Service: "items", Name: "by-tag"}
)

func indexTerms(it indexedItem) (terms []typed.Term) {
	if it.Tags == "panic" {
		panic("a mistake")
	}
	for tag := range strings.FieldsSeq(it.Tags) {
		terms = append(terms, typed.Term{Text: tag, Order: it.Rank})
	}
	return terms
}

// indexRelease is the service items with some indexes.
func indexRelease(indexes ...typed.Index[indexedItem]) testcluster.Option {
	methods := []typed.Method{
		indexSet.By(typed.Update(func(tx *ringcore.Tx, it *indexedItem, to indexedItem) (bool, error) {
			*it = to
			if to == (indexedItem{}) {
				tx.Purge()
			}
			return true, nil
		})),
		indexStray.By(func(tx *ringcore.Tx, key string) (bool, error) {
			return true, typed.Records[indexedItem]{}.Put(tx, []byte(key), indexedItem{Tags: "stray"})
		}),
		indexTagged.By(func(tag string, _ []byte, r ringcore.Record) (string, bool, error) {
			it, err := typed.Records[indexedItem]{}.Parse(r.Value)
			return it.Rank, slices.Contains(strings.Fields(it.Tags), tag), err
		}),
	}
	for _, x := range indexes {
		methods = append(methods, x.By(indexTerms))
	}
	return testcluster.Services(typed.Service("items", methods...))
}

type indexStory struct {
	*testcluster.Cluster
	t *testing.T
}

func runIndexStory(t *testing.T, nodes int, release testcluster.Option, story func(*testing.T, indexStory)) {
	cfg := node.Config{Partitions: 8, Replicas: nodes, WithoutKV: true}
	testcluster.Simulate(t, nodes, cfg, func(t *testing.T, c *testcluster.Cluster) { story(t, indexStory{c, t}) }, release)
}

func (s indexStory) set(key, tags, rank string) {
	s.t.Helper()
	testcluster.Eventually(s.t, "set "+key, func() error {
		_, err := indexSet.Do(s.t.Context(), s.Node(0), key, indexedItem{tags, rank})
		return err
	})
}

// setAll gives 20 keys other terms in each round, and purges some.
func (s indexStory) setAll(round int) {
	s.t.Helper()
	for i := range 20 {
		it := []indexedItem{{"red", "1"}, {"blue", "1\x00"}, {}, {"red blue red", "10"}, {"red", ""}}[(i+round)%5]
		s.set(fmt.Sprint("k\xff"[:1+i%2], i), it.Tags, it.Rank)
	}
}

// wantEqual compares an index with a coverage query, as soon as it can be read.
func (s indexStory) wantEqual(x typed.Index[indexedItem]) {
	s.t.Helper()
	for _, tag := range []string{"red", "blue"} {
		var got, want []typed.Match
		for at := (typed.Paging{Limit: 5}); ; {
			var page typed.Page[typed.Match]
			testcluster.Eventually(s.t, "read the index", func() (err error) {
				page, err = x.Page(s.t.Context(), s.Node(0), tag, at)
				return err
			})
			got = append(got, page.Items...)
			at.After = page.Next
			if page.Next == "" {
				break
			}
		}
		items, err := indexTagged.All(s.t.Context(), s.Node(0), tag)
		s.Must(err)
		for _, it := range items {
			want = append(want, typed.Match{Key: it.Key, Order: it.Value})
		}
		slices.SortFunc(want, func(a, b typed.Match) int { return cmp.Or(cmp.Compare(a.Order, b.Order), cmp.Compare(a.Key, b.Key)) })
		if x.Descending {
			slices.Reverse(want)
		}
		if len(want) == 0 || !slices.Equal(got, want) {
			s.t.Fatalf("the index has for %s\n%q, want\n%q", tag, got, want)
		}
	}
}

// wantIncomplete wants reads refused, and status to say why.
func (s indexStory) wantIncomplete(words ...string) {
	s.t.Helper()
	s.AwaitStatus(s.Node(0), "status explains the index", func(v *admin.StatusView) bool { return testcluster.Mentions(v.Warnings, words...) == nil })
	if _, err := indexByTag.Page(s.t.Context(), s.Node(0), "red", typed.Paging{}); !errors.Is(err, typed.ErrIndexIncomplete) {
		s.t.Fatalf("a read gives %v", err)
	}
}

func (s indexStory) wantHTTP(method, path, body string, status int, words ...string) string {
	s.t.Helper()
	res, reply := s.Request(s.Node(0), method, path, body)
	if res.StatusCode != status || testcluster.Mentions(reply, words...) != nil {
		s.t.Fatalf("%s: %d %s, want %d %q", path, res.StatusCode, reply, status, words)
	}
	return reply
}

func TestIndexThroughReleasesAndFailover(t *testing.T) {
	runIndexStory(t, 3, indexRelease(), func(t *testing.T, s indexStory) {
		s.setAll(0)
		for i, n := range s.Nodes() {
			s.setAll(i + 1) // leaders with and without the index
			s.Restart(n, indexRelease(indexByTag))
		}
		s.wantEqual(indexByTag)

		older := s.Restart(s.Node(1), indexRelease())
		s.Settle()
		s.setAll(4)
		if _, err := indexByTag.Page(t.Context(), s.Node(0), "red", typed.Paging{}); err == nil {
			t.Error("the index is read while a member lacks it")
		}
		s.Restart(older, indexRelease(indexByTag))
		s.wantEqual(indexByTag)

		s.setAll(5)
		s.Kill(s.LeaderOf("items", "ringcore.index", "red"))
		s.setAll(6)
		time.Sleep(10 * time.Second)
		s.AwaitIdle()
		s.wantEqual(indexByTag)
	})
}

// With one node, no release that knows the index sees the rollback.
func TestIndexRefusesReadsUntilFilled(t *testing.T) {
	runIndexStory(t, 1, indexRelease(indexByTag), func(t *testing.T, s indexStory) {
		s.setAll(0)
		s.Restart(s.Node(0), indexRelease())
		s.setAll(1)
		backup := filepath.Join(testenv.MemoryDir(t), "backup")
		s.Must(s.TryBackup(s.Node(0), backup, ""))
		s.set("bad", "panic", "")
		for _, key := range []string{"a", "b"} {
			_, err := indexStray.Do(t.Context(), s.Node(0), key, "elsewhere")
			s.Must(err)
		}
		s.wantHTTP("POST", "/v1/pending/items/pause", "", 200)

		s.Restart(s.Node(0), indexRelease(indexByTag))
		s.wantIncomplete("by-tag", `bad`, "a mistake")
		s.set("bad", "", "")
		s.wantIncomplete("waits for its messages")
		s.wantHTTP("GET", "/v1/services/items/by-tag/red", "", 503, "index_incomplete")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for page, err := range indexByTag.Follow(ctx, s.Node(0), "red", typed.Paging{}) {
			if errors.Is(err, typed.ErrIndexIncomplete) {
				s.wantHTTP("POST", "/v1/pending/items/resume", "", 200)
				continue
			}
			if len(page.Items) != 12 {
				t.Fatalf("the first page that is followed is %q: %v", page, err)
			}
			break
		}
		s.wantEqual(indexByTag)

		s.Forget(s.Node(0))
		s.Join(testcluster.Alone, indexRelease(indexByTag), func(spec *testcluster.Spec) { spec.Partitions = 16 })
		time.Sleep(2 * time.Second)
		s.wantHTTP("GET", "/v1/services/items/by-tag/red", "", 200, `{"items":[]}`)
		request := admin.RestoreRequest{Backup: "backup", Services: []string{"items"}}
		site := s.Node(0).Admin().(admin.Standbys)
		_, err := site.BeginRestore(t.Context(), request)
		s.Must(err)
		s.Must(s.TryRestore(s.Node(0), backup))
		_, err = site.EndRestore(t.Context(), request)
		s.Must(err)
		s.wantEqual(indexByTag)
	})
}

func TestIndexUnderAnOperator(t *testing.T) {
	runIndexStory(t, 1, indexRelease(indexByTag), func(t *testing.T, s indexStory) {
		s.setAll(0)
		s.Resize(16)
		withdraw := func(verb string, round int) {
			s.wantHTTP("POST", "/v1/pending/items/pause", "", 200)
			s.setAll(round)
			s.AwaitIdle()
			s.wantHTTP("POST", "/v1/pending/items/"+verb, `{"all":true}`, 200)
			s.wantHTTP("POST", "/v1/pending/items/resume", "", 200)
		}
		withdraw("park", 1)
		s.setAll(2) // these posts pass the parked ones
		s.AwaitIdle()
		s.wantHTTP("POST", "/v1/parked/items/retry", `{"all":true}`, 200)
		time.Sleep(2 * time.Second)
		s.AwaitIdle()
		s.wantEqual(indexByTag)

		withdraw("drop", 3)
		s.wantEqual(indexByTag)
		withdraw("park", 4)
		s.wantHTTP("POST", "/v1/parked/items/drop", `{"all":true}`, 200)
		s.wantEqual(indexByTag)

		withdraw("drop", 5)
		withdraw("park", 6) // posts of the repair, which the next ones pass
		s.setAll(7)
		s.AwaitIdle()
		s.wantHTTP("POST", "/v1/parked/items/retry", `{"all":true}`, 200)
		s.wantEqual(indexByTag)

		rebuilt := indexByTag
		rebuilt.Version = 1
		rebuilt.Descending = true
		s.Restart(s.Node(0), indexRelease(rebuilt))
		s.wantEqual(rebuilt)
	})
}

func TestIndexIsRepairedAfterAMerge(t *testing.T) {
	runIndexStory(t, 3, indexRelease(indexByTag), func(t *testing.T, s indexStory) {
		s.setAll(0)
		backup := filepath.Join(testenv.MemoryDir(t), "backup")
		s.Must(s.TryBackup(s.Node(0), backup, ""))
		s.setAll(1)
		s.Must(s.TryRestore(s.Node(0), backup))
		s.Kill(s.Node(2))
		for round := range 30 { // before, during and after the repair
			s.set("busy", []string{"red", "blue"}[round%2], fmt.Sprint(round%3))
			time.Sleep(100 * time.Millisecond)
		}
		time.Sleep(5 * time.Second)
		s.AwaitIdle()
		s.wantEqual(indexByTag)
		s.setAll(2) // the counts are right too
		s.AwaitIdle()
		s.wantEqual(indexByTag)
	})
}

func TestIndexIsRepairedAfterALoss(t *testing.T) {
	testcluster.Simulate(t, 3, node.Config{Partitions: 8, Replicas: 1, WithoutKV: true}, func(t *testing.T, c *testcluster.Cluster) {
		s := indexStory{c, t}
		s.setAll(0)
		time.Sleep(2 * time.Second)
		s.AwaitIdle()
		s.wantEqual(indexByTag)
		s.ForceRemove(s.LeaderOf("items", "ringcore.index", "red"))
		s.wantEqual(indexByTag)
	}, indexRelease(indexByTag))
}

func TestIndexFollowedAndMisused(t *testing.T) {
	runIndexStory(t, 1, indexRelease(indexByTag), func(t *testing.T, s indexStory) {
		time.Sleep(2 * time.Second)
		next, stop := iter.Pull2(indexByTag.Follow(t.Context(), s.Node(0), "red", typed.Paging{}))
		defer stop()
		wantNext := func(want string) {
			t.Helper()
			if page, err, _ := next(); err != nil || fmt.Sprint(page.Items) != want {
				t.Fatalf("the page is %v, want %s: %v", page.Items, want, err)
			}
		}
		wantNext("[]")
		s.set("a", "red", "2")
		wantNext("[{a 2}]")
		s.set("red", "red", "1")
		wantNext("[{red 1} {a 2}]")
		s.set("red", "", "")
		wantNext("[{a 2}]")

		for words, it := range map[string]indexedItem{
			"a mistake": {Tags: "panic"},
			"101 terms": {Tags: strings.Repeat("x ", 101)},
			"its Text":  {Tags: strings.Repeat("x", 1025)},
			"its Order": {"red", strings.Repeat("x", 4000)},
		} {
			_, err := indexSet.Do(t.Context(), s.Node(0), "a", it)
			s.WantError(err, "by-tag", words)
		}
		elsewhere := indexSet
		elsewhere.Bucket = "other"
		_, err := elsewhere.Do(t.Context(), s.Node(0), "b", indexedItem{Tags: "red"})
		s.WantError(err, "the same Bucket")
		s.WantError(typed.Methods{indexByTag.By(indexTerms)}.CheckMethods(), "typed.Service")
		schema := typed.Methods{typed.Records[indexedItem]{}.Declare(), indexByTag.By(indexTerms)}.DeclaredSchema()
		s.WantError(schema.State([]byte("a"), []byte(`{"Tags":"panic"}`)), "a mistake")
		s.WantError(schema.State(make([]byte, 36), fmt.Appendf(nil, `{"Tags":"red","Rank":"%3980d"}`, 1)), "its Order")
		const path = "/v1/services/items/by-tag/red"
		s.wantHTTP("POST", path, `{"after":"a"}`, 400, "no cursor")
		s.wantHTTP("POST", path, `{"limit":1001}`, 400, "1 to 1000")
		s.wantHTTP("GET", path, "", 200, `{"items":[{"key":"a","order":"2"}]}`)
		s.wantHTTP("GET", "/v1/services/items/openapi.json", "", 200, "byTag")
	})
}

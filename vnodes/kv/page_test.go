package kv

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

func putKeys(t *testing.T, k *KV, bucket string, keys ...string) {
	t.Helper()
	for _, key := range keys {
		if err := k.Put(t.Context(), bucket, []byte(key), []byte("value"), Options{}); err != nil {
			t.Fatal(err)
		}
	}
}

func TestPagesListEachKeyOnceInOrder(t *testing.T) {
	testenv.Long(t)
	f := newFake(1)
	k := f.kv()
	var want []string
	for i := 0; len(want) < 200; i++ { // most are in one partition, so a page takes several rounds
		key := fmt.Sprintf("p/%05d", i)
		if i%50 == 0 || ring.Locate(ring.HashKey("b", []byte(key)), f.ring.Q()) == 1 {
			want = append(want, key)
		}
	}
	putKeys(t, k, "b", append([]string{"p", "p0", "a"}, want...)...)
	putKeys(t, k, "c", "p/other")
	for _, key := range want[20:60] {
		if _, err := k.Delete(t.Context(), "b", []byte(key), Options{}); err != nil {
			t.Fatal(err)
		}
	}
	want = slices.Delete(want, 20, 60)
	for _, f.old = range []bool{false, true} {
		for _, limit := range []int{1, 40, 160, 161} {
			var got []string
			for q := (PageQuery{Prefix: []byte("p/"), Limit: limit}); got == nil || q.From != nil; {
				page, err := k.Page(t.Context(), "b", q, Options{})
				if err != nil || !page.Complete || len(page.Entries) != min(limit, len(want)) {
					t.Fatalf("old members %v, limit %d: %d keys, %v", f.old, limit, len(page.Entries), err)
				}
				for _, e := range page.Entries {
					got = append(got, string(e.Key))
				}
				q.From = page.Next
			}
			if !slices.Equal(got, want) {
				t.Errorf("old members %v, limit %d: %v", f.old, limit, got)
			}
		}
	}
}

func TestPageEndsAtTheEarlierReplicasStop(t *testing.T) {
	early, late := wire.Item{Key: []byte{codec.PageStop}, Value: []byte("a")}, wire.Item{Key: []byte{codec.PageStop}, Value: []byte("b")}
	for _, pair := range [][2]wire.Item{{early, late}, {late, early}} {
		if it, err := (vnode{}).MergeItems([]byte{byte(codec.CoverPage)}, pair[0], pair[1]); err != nil || string(it.Value) != "a" {
			t.Errorf("stops at %q, %v", it.Value, err)
		}
	}
}

func TestHTTPPages(t *testing.T) {
	w := newWeb(t, 1)
	for _, key := range []string{"a1", "a%FF", "b"} {
		w.put("/v1/kv/b/"+key, "v")
	}
	w.problem("DELETE", "/v1/kv/b?prefix=a", "", 400, "bad_request") // must not clear the bucket
	var end listEnd
	for _, want := range []string{`"key":"a1"`, `"key":"Yf8="`} {
		_, body := w.do("GET", "/v1/kv/b?list=keys&prefix=a&limit=1&cursor="+end.Next, "")
		first, last, _ := strings.Cut(body, "\n")
		end = listEnd{}
		if err := json.Unmarshal([]byte(last), &end); err != nil || !strings.Contains(first, want) {
			t.Fatalf("want %s: %s", want, body)
		}
	}
	if end.Next != "" {
		t.Errorf("the last page has the cursor %q", end.Next)
	}
	for _, query := range []string{"keys&limit=0", "keys&limit=x", "keys&limit=10001", "keys&cursor=*", "values&prefix=a"} {
		w.problem("GET", "/v1/kv/b?list="+query, "", 400, "bad_request")
	}
}

func TestUsage(t *testing.T) {
	testenv.Long(t)
	f := newFake(1)
	f.ring = ring.New(8, 1, "n1")
	k := f.kv()
	const many = 8 * usageExact * 3 / 2
	for i := range many {
		putKeys(t, k, "a\xff", fmt.Sprintf("%05d", i))
	}
	putKeys(t, k, "b\x00", "k1", "k2")
	putKeys(t, k, "emptied", "k")
	if _, err := k.Delete(t.Context(), "emptied", []byte("k"), Options{}); err != nil {
		t.Fatal(err)
	}
	all, _, err := k.Usage(t.Context(), Options{})
	if err != nil || len(all) != 2 || all["b\x00"] != (Usage{Keys: 2, Bytes: 14}) {
		t.Fatalf("%+v, %v", all, err)
	}
	if f.covered != 8 {
		t.Errorf("8 partitions without tags were asked %d times", f.covered)
	}
	if u := all["a\xff"]; !u.Estimated || u.Keys < many*0.9 || u.Keys > many*1.1 || u.Bytes != 10*u.Keys {
		t.Errorf("%d keys of 10 bytes are measured as %+v", many, u)
	}
}

// Keys with one hash tag lie in one partition, so no other partition says how many they are.
func TestUsageOfTaggedKeys(t *testing.T) {
	testenv.Long(t)
	f := newFake(1)
	f.ring = ring.New(8, 1, "n1")
	f.ring.Policy.HashTags = true
	k := f.kv()
	tagIn := func(bucket string, p int) string {
		for i := 0; ; i++ {
			if tag := fmt.Sprintf("{%d}", i); int(f.ring.Locate(bucket, []byte(tag))) == p {
				return tag
			}
		}
	}
	const even = 8 * usageExact * 3 / 2
	cases := map[string]struct {
		untagged int
		tagged   []int // by partition
	}{
		"one tag":                     {0, []int{3: 12_000}},
		"one tag in the sample":       {0, []int{3000}},
		"tags of several sizes":       {500, []int{0, 1100, 1200, 5000, 1300, 1400, 4000}},
		"a tag among many keys":       {even, []int{3: 6000}},
		"the sample's tag among many": {even, []int{6000}},
	}
	for bucket, x := range cases {
		for i := range x.untagged {
			putKeys(t, k, bucket, fmt.Sprint(i))
		}
		for p, count := range x.tagged {
			tag := tagIn(bucket, p)
			for i := range count {
				putKeys(t, k, bucket, fmt.Sprint(tag, i))
			}
		}
	}
	for i := range even {
		putKeys(t, k, "late tags", fmt.Sprint(i), fmt.Sprintf("user:{%d}", i))
	}
	all, _, err := k.Usage(t.Context(), Options{})
	if err != nil {
		t.Fatal(err)
	}
	if u := all["late tags"]; !u.Estimated || u.Keys < 2*even*0.95 || u.Keys > 2*even*1.05 {
		t.Errorf("%d keys are measured as %+v", 2*even, u)
	}
	for bucket, x := range cases {
		want := int64(x.untagged)
		for _, count := range x.tagged {
			want += int64(count)
		}
		u, estimated := all[bucket], x.untagged == even
		off := max(u.Keys-want, want-u.Keys)
		if u.Estimated != estimated || off > want/20 || !estimated && off > 0 {
			t.Errorf("%s: %d keys are measured as %+v", bucket, want, u)
		}
	}
}

package applications

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

func TestCoveragePages(t *testing.T) {
	runIndexStory(t, 3, indexRelease(), func(t *testing.T, s indexStory) {
		var want, got []string
		for i := range 120 {
			want = append(want, fmt.Sprintf("k%03d", i))
		}
		testcluster.ForEach(t, len(want), func(i int) error {
			_, err := indexSet.Do(t.Context(), s.Node(0), want[i], indexedItem{Tags: "red"})
			return err
		})
		s.set("k050x", "blue", "")
		caller := typed.Client(s.Client(client.Config{}))
		at := typed.Paging{Limit: 45}
		for _, between := range []func(){func() { s.Resize(16) }, func() { s.Kill(s.Node(2)) }} {
			page, err := indexTagged.Page(t.Context(), caller, "red", at)
			s.Must(err)
			for _, it := range page.Items {
				got = append(got, it.Key)
			}
			at.After = page.Next
			between()
		}
		if !slices.Equal(got, want[:90]) {
			t.Fatalf("two pages have %v", got)
		}
		const path = "/v1/services/items/tagged"
		for at.After != "" {
			var items []admin.MethodItem
			s.Must(json.Unmarshal([]byte(s.wantHTTP("POST", path+"?limit=15&timeout=30s&after="+at.After, `"red"`, 200)), &items))
			for _, it := range items {
				got = append(got, it.Key)
				at.After = it.Next
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("the pages have %v", got)
		}
		s.wantHTTP("POST", path+"?limit=5", `"green"`, 200, "[]")
		for _, query := range []string{"limit=0", "limit=x", "limit=1001", "after=k001", "limit=1&limit=2"} {
			s.wantHTTP("POST", path+"?"+query, `"red"`, 400)
		}
	})
}

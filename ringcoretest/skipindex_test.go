package ringcoretest_test

import (
	"fmt"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
)

func TestSkipLetsAnIndexFill(t *testing.T) {
	const pets = 40
	adopt := typed.Command[string, none]{Service: "pets", Name: "adopt"}
	onAdopt := typed.Update(func(_ *ringcore.Tx, owner *string, name string) (none, error) {
		*owner = name
		return none{}, nil
	})
	byOwner := typed.Index[string]{Service: "pets", Name: "by-owner"}
	index := byOwner.By(func(owner string) []typed.Term { return []typed.Term{{Text: owner}} })
	with := func(methods ...typed.Method) ringcore.Config {
		return ringcore.Config{Partitions: 8, WithoutKV: true, Services: []ringcore.Service{typed.Service("pets", append(methods, adopt.By(onAdopt))...)}}
	}
	for name, x := range map[string]struct {
		first  ringcore.Config
		change func(*ringcoretest.Cluster)
	}{
		"from the start":  {with(index), func(*ringcoretest.Cluster) {}},
		"after a restore": {with(index), func(c *ringcoretest.Cluster) { c.Restore(c.Backup()) }},
		"after a deploy": {with(), func(c *ringcoretest.Cluster) {
			for _, n := range c.Nodes() {
				c.Stop(n)
				c.RestartWith(n, with(index))
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			ringcoretest.Simulate(t, 3, x.first, func(t *testing.T, c *ringcoretest.Cluster) {
				for i := range pets {
					if _, err := adopt.Do(t.Context(), c.Node(0), fmt.Sprint("pet", i), "ann"); err != nil {
						t.Fatal(err)
					}
				}
				x.change(c)
				c.Skip(2 * day)
				if page, err := byOwner.Page(t.Context(), c.Node(0), "ann", typed.Paging{}); err != nil || len(page.Items) != pets {
					t.Errorf("the index has %d keys, %v", len(page.Items), err)
				}
			})
		})
	}
}

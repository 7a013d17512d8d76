package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"

	"github.com/ringcore/ringcore/internal/testkit/lots"
	"github.com/ringcore/ringcore/typed"
)

// benchIndex compares two services of one cluster. Both have 100 terms, so those of the larger have ten times the keys.
func benchIndex(c *lotsCluster) {
	for _, p := range c.nodes {
		p.env = append(p.env, lots.CatalogsEnv+"=1")
	}
	c.crash(c.nodes...)
	awaitHealthy(c.t, "", c.nodes)
	ratio, rates := c.compare(c.indexPages(lots.Small, 100_000), c.indexPages(lots.Large, 1_000_000))
	bar(c.t, ratio <= 1.2, "time for a page of 100 from an index, with a million keys, to with 100,000: %s; goal 1.2", rates)
}

// indexPages gives a catalog its keys. Its trial reads pages from all over the index.
func (c *lotsCluster) indexPages(catalog lots.Catalog, keys int) trial {
	const shelves, pageSize = 100, 100
	c.all(keys, func(ctx context.Context, on typed.Caller, i int) error {
		_, err := catalog.Shelve().Do(ctx, on, fmt.Sprintf("%07d", i), strconv.Itoa(i%shelves))
		return err
	})
	read := func(shelf int, cursor string) (next string, _ error) {
		page, err := catalog.ByShelf().Page(c.t.Context(), typed.Client(c.clients[0]), strconv.Itoa(shelf), typed.Paging{After: cursor, Limit: pageSize})
		if err == nil && len(page.Items) != pageSize {
			err = fmt.Errorf("a page of shelf %d has %d keys", shelf, len(page.Items))
		}
		return page.Next, err
	}
	pages := keys / shelves / pageSize
	cursors := make([][]string, shelves)
	for shelf := range shelves {
		until(c.t, "the index has all keys", func() error {
			cursors[shelf] = []string{""}
			for i := range pages {
				next, err := read(shelf, cursors[shelf][i])
				if err != nil {
					return err
				}
				if next == "" && i+1 < pages {
					return fmt.Errorf("shelf %d has %d of %d pages", shelf, i+1, pages)
				}
				cursors[shelf] = append(cursors[shelf], next)
			}
			return nil
		})
	}
	return c.callers(16, func(_, _ int) error {
		shelf := rand.N(shelves)
		_, err := read(shelf, cursors[shelf][rand.N(pages)])
		return err
	})
}

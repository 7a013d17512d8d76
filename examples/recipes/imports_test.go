package main

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
)

var fiveFiles = []string{"a", "b", "c", "d", "e"}

func TestImportHasThreeFilesOpenAndGoesOnAfterARetry(t *testing.T) {
	var store, database fake
	var mu sync.Mutex
	fetching, most := 0, 0
	count := func(change int) {
		mu.Lock()
		defer mu.Unlock()
		fetching += change
		most = max(most, fetching)
	}
	fetch := func(ctx context.Context, run typed.Run, file string) (none, error) {
		count(1)
		defer count(-1)
		time.Sleep(time.Second)
		return store.do(ctx, run, file)
	}
	ringcoretest.Simulate(t, 1, only(imports(fetch, database.do)), func(t *testing.T, c *ringcoretest.Cluster) {
		on := c.Node(0)
		database.losesReplies.Store(true)
		must(t, importFiles.Start(t.Context(), on, "may", fiveFiles))
		c.Skip(time.Hour)
		if _, err := importFiles.Result(t.Context(), on, "may"); err == nil {
			t.Fatal("the import has completed without a reply")
		}
		store.want(t, "may/a", "may/b", "may/c")

		database.losesReplies.Store(false)
		must(t, importFiles.Retry(t.Context(), on, "may"))
		_, err := importFiles.Result(t.Context(), on, "may")
		must(t, err)
		database.want(t, "may/a", "may/b", "may/c", "may/d", "may/e")
	})
	if most != filesAtOnce {
		t.Errorf("%d files were fetched at once", most)
	}
}

func TestImportSurvivesACrashAtEachStep(t *testing.T) {
	var store, database fake
	crashAtEachStep(t, imports(store.do, database.do), func(t *testing.T, _ *ringcoretest.Cluster, on typed.Caller) {
		store.reset()
		database.reset()
		ringcoretest.Eventually(t, "the import starts", func() error { return importFiles.Start(t.Context(), on, "may", fiveFiles[:2]) })
		_, err := importFiles.Result(t.Context(), on, "may")
		must(t, err)
		database.want(t, "may/a", "may/b")
	})
}

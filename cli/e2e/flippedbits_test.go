package e2e

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// With one replica there is nothing to rebuild from: the node names the corrupt file, and the other partitions serve.
func TestFlippedBitsWithoutReplica(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	const keys = 600
	value := func(k int) string { return strings.Repeat(fmt.Sprintf("<value of %d>", k), 20) }
	n1 := startProcess(t, "n1", "--replicas", "1", "--partitions", "16")
	testcluster.ForEach(t, keys, func(k int) error { return tryPut(n1, testcluster.Key(k), value(k)) })
	n1.stop()
	files, err := filepath.Glob(filepath.Join(n1.dir(), "clusters", "*", "vnodes", "kv", "*.bolt"))
	if err != nil || len(files) != 16 {
		t.Fatal(files, err)
	}
	hurt := files[testenv.Rand(t).IntN(len(files))]
	for range 20 { // half of a page may be unused
		testenv.FlipEveryPage(t, hurt)
	}
	n1.restart()
	until(t, "the node reports the damage", func() error {
		var ready any
		if err := n1.get("/readyz", &ready); err != nil {
			return err
		}
		return testcluster.Mentions(ready, "name:storage ok:false", "corrupt", "kv/"+filepath.Base(hurt))
	})
	right, corrupt := 0, 0
	for k := range keys {
		switch status, body, err := kvRequest(n1, http.MethodGet, testcluster.Key(k), ""); {
		case status == http.StatusOK && body == value(k):
			right++
		case status == http.StatusInternalServerError && testcluster.Mentions(body, "corrupt", filepath.Base(hurt)) == nil:
			corrupt++
		default:
			t.Errorf("key %d: %d %.200q, error %v", k, status, body, err)
		}
	}
	if right < keys/2 || corrupt == 0 {
		t.Errorf("%d keys are right and %d corrupt", right, corrupt)
	}
}

package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// n3 misses writes, and n1 and n2 then start without their volumes. The cluster waits, and has all writes when the volumes
// return. The second time the operator accepts the loss, and the cluster goes on with what n3 has.
func TestTwoProcessesLackTheirVolumes(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	withRecords(t, func(n1, n2, n3 *process) {
		volumes := make(map[*process]string)
		loseTwo := func(prefix string) {
			n3.stop()
			putKeys(n1, prefix)
			for _, p := range []*process{n1, n2} {
				p.stop()
				volumes[p] = filepath.Join(t.TempDir(), "volume")
				p.must(errors.Join(os.Rename(p.file("vnodes"), volumes[p]), os.Mkdir(p.file("vnodes"), 0o700)))
			}
			for _, p := range []*process{n3, n1, n2} {
				p.restart()
			}
			awaitLevel(n3, admin.Unavailable, "ringcore cluster accept-loss")
			for i := range harmedKeys {
				if status, _, _ := kvRequest(n3, http.MethodGet, fmt.Sprint(prefix, i, "?timeout=50ms"), ""); status == http.StatusNotFound {
					t.Fatalf("%s%d is denied", prefix, i)
				}
			}
		}

		loseTwo("b")
		for p, volume := range volumes {
			p.stop()
			p.must(errors.Join(os.RemoveAll(p.file("vnodes")), os.Rename(volume, p.file("vnodes"))))
		}
		n1.restart()
		n2.restart()
		awaitLevel(n3, admin.Healthy)
		wantKeys(n3, "b")
		n3.ok("repair", "--wait")

		loseTwo("c")
		until(t, "all partitions are listed", func() error {
			listed, _, code := n3.ringcore("cluster", "accept-loss")
			if code != base.ExitRefused || !strings.Contains(listed, "writes that did not reach n3  0 1 2 3 4 5 6 7") {
				return fmt.Errorf("exit %d: %s", code, listed)
			}
			return nil
		})
		until(t, "the loss is accepted", func() error { // refused if another slot has reported its loss meanwhile
			if _, said, code := n3.ringcore("cluster", "accept-loss", "--yes"); code != base.ExitOK {
				return errors.New(said)
			}
			return nil
		})
		awaitLevel(n3, admin.Healthy)
		wantKeys(n1, "a")
		wantKeys(n1, "b")
		putKeys(n1, "c")
		if !strings.Contains(n1.said(), "loss accepted") {
			t.Error("n1's log lacks the acceptance")
		}
	})
}
